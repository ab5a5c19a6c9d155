// Sequelize synchronizes and alters its models. Four workers race in findOrCreate, which runs a temporary function.
const assert = require("node:assert");
const { DataTypes, Sequelize } = require("sequelize");

const WORKERS = 4;
const TITLES = ["Emma", "Ulysses", "Beloved", "Dune", "Ivanhoe"];
const nodes = process.argv.slice(2).map((url) => {
  const db = new Sequelize(url, { logging: false });
  const book = db.define("book", {
    title: { type: DataTypes.STRING, unique: true },
    loans: { type: DataTypes.INTEGER, defaultValue: 0 },
    binding: DataTypes.ENUM("paper", "cloth"),
    details: DataTypes.JSONB,
  });
  book.hasMany(db.define("review", { keywords: DataTypes.ARRAY(DataTypes.TEXT) }));
  return db;
});

async function borrow(db) {
  let created = 0;
  for (const title of TITLES) {
    const [book, isNew] = await db.models.book.findOrCreate({ where: { title } });
    await db.transaction((transaction) => book.increment("loans", { transaction }));
    created += isNew;
  }
  return created;
}

async function main() {
  const { book, review } = nodes[0].models;
  await nodes[0].sync();
  await nodes[0].sync({ alter: true });
  const created = await Promise.all(Array.from({ length: WORKERS }, (_, each) => borrow(nodes[each % nodes.length])));
  assert.strictEqual(created.reduce((a, b) => a + b), TITLES.length);
  assert.strictEqual(await book.sum("loans"), WORKERS * TITLES.length);
  const [emma] = await book.upsert({ title: "Emma", binding: "cloth", details: { year: 1815 } });
  await review.create({ bookId: emma.id, keywords: ["witty"] });
  const found = await book.findAndCountAll({ where: { "details.year": 1815 }, include: "reviews", limit: 3 });
  assert.deepStrictEqual([found.count, found.rows[0].reviews[0].keywords], [1, ["witty"]]);
  await Promise.all(nodes.map((db) => db.close()));
  console.log(`each of ${TITLES.length} rows was created by one worker, and found by the others`);
}

main();
