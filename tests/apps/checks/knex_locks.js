// Knex reads a counter with FOR UPDATE and writes it back, from four workers.
const assert = require("node:assert");
const knex = require("knex");

const WORKERS = 4;
const ROUNDS = 20;
const nodes = process.argv.slice(2).map((connection) => knex({ client: "pg", connection }));

async function count(db) {
  for (let round = 0; round < ROUNDS; round++) {
    await db.transaction(async (tx) => {
      const { hits } = await tx("pages").where({ path: "/" }).forUpdate().first();
      await tx("pages").where({ path: "/" }).update({ hits: hits + 1 });
    });
  }
}

async function main() {
  await nodes[0].schema.createTable("pages", (table) => {
    table.increments();
    table.string("path").unique();
    table.integer("hits").defaultTo(0);
  });
  await nodes[0]("pages").insert({ path: "/" });
  await Promise.all(Array.from({ length: WORKERS }, (_, worker) => count(nodes[worker % nodes.length])));
  assert.deepStrictEqual(await nodes[0]("pages").pluck("hits"), [WORKERS * ROUNDS]);
  await Promise.all(nodes.map((db) => db.destroy()));
  console.log(`${WORKERS * ROUNDS} increments committed, and none was lost`);
}

main();
