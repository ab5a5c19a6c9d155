// Sequelize moves stock between two rows, from four workers. It locks one row and increments the other.
const assert = require("node:assert");
const { DataTypes, Sequelize } = require("sequelize");

const WORKERS = 4;
const ROUNDS = 20;
const nodes = process.argv.slice(2).map((url) => {
  const db = new Sequelize(url, { logging: false });
  db.define("shelf", { place: { type: DataTypes.STRING, unique: true }, stock: DataTypes.INTEGER });
  return db;
});

async function move(db) {
  const { shelf } = db.models;
  for (let round = 0; round < ROUNDS; round++) {
    await db.transaction(async (transaction) => {
      await shelf.increment("stock", { where: { place: "shop" }, transaction });
      const store = await shelf.findOne({ where: { place: "store" }, lock: true, transaction });
      await store.update({ stock: store.stock - 1 }, { transaction });
    });
  }
}

async function main() {
  const { shelf } = nodes[0].models;
  const total = WORKERS * ROUNDS;
  await nodes[0].sync();
  await shelf.bulkCreate([{ place: "shop", stock: 0 }, { place: "store", stock: total }]);
  await Promise.all(Array.from({ length: WORKERS }, (_, worker) => move(nodes[worker % nodes.length])));
  assert.deepStrictEqual((await shelf.findAll({ order: ["place"] })).map((each) => each.stock), [total, 0]);
  await Promise.all(nodes.map((db) => db.close()));
  console.log(`${total} moves committed, and none was lost`);
}

main();
