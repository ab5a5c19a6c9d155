// Knex migrates a table and queries JSON in it. Four workers read a counter with FOR UPDATE and write it back.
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

const migrations = {
  create: {
    up: (db) =>
      db.schema.createTable("pages", (table) => {
        table.increments();
        table.string("path").unique();
        table.smallint("hits");
        table.enu("state", ["draft", "public"]);
        table.jsonb("meta");
        table.timestamps(true, true);
      }),
    down: (db) => db.schema.dropTable("pages"),
  },
  widen: {
    up: (db) => db.schema.alterTable("pages", (table) => table.integer("hits").notNullable().defaultTo(0).alter()),
    down: (db) => db.schema.alterTable("pages", (table) => table.smallint("hits").alter()),
  },
};
const migrationSource = {
  getMigrations: async () => Object.keys(migrations),
  getMigrationName: (name) => name,
  getMigration: async (name) => migrations[name],
};

async function main() {
  await nodes[0].migrate.latest({ migrationSource });
  await nodes[0]("pages").insert({ path: "/", meta: { author: { id: 7 } } });
  const byAuthor = (id) => nodes[0]("pages").whereJsonPath("meta", "$.author.id", "=", id).pluck("path");
  assert.deepStrictEqual([await byAuthor(7), await byAuthor(8)], [["/"], []]);
  await Promise.all(Array.from({ length: WORKERS }, (_, worker) => count(nodes[worker % nodes.length])));
  assert.deepStrictEqual(await nodes[0]("pages").pluck("hits"), [WORKERS * ROUNDS]);
  await nodes[0].migrate.rollback({ migrationSource });
  assert(!(await nodes[0].schema.hasTable("pages")));
  await Promise.all(nodes.map((db) => db.destroy()));
  console.log(`${WORKERS * ROUNDS} increments committed, and none was lost`);
}

main();
