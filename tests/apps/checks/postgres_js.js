// postgres.js inserts and notifies from four workers, while a listener on another node collects the keys.
const assert = require("node:assert");
const library = require("postgres");

const WORKERS = 4;
const ROUNDS = 15;
const nodes = process.argv.slice(2).map((url) => (library.default ?? library)(url));

async function publish(sql, worker) {
  for (let round = 0; round < ROUNDS; round++) {
    await sql.begin(async (tx) => {
      const [{ id }] = await tx`INSERT INTO posts ${tx({ labels: ["news"], body: { worker } })} RETURNING id`;
      await tx`SELECT pg_notify('posts', ${String(id)})`;
    });
  }
}

async function main() {
  const [sql] = nodes;
  await sql`CREATE TABLE posts (id serial PRIMARY KEY, labels text[], body jsonb)`;
  const heard = [];
  let finish;
  const finished = new Promise((resolve) => (finish = resolve));
  await nodes.at(-1).listen("posts", (payload) => (payload === "end" ? finish() : heard.push(Number(payload))));
  await Promise.all(Array.from({ length: WORKERS }, (_, worker) => publish(nodes[worker % nodes.length], worker)));
  await sql.notify("posts", "end");
  await finished;
  const stored = [];
  for await (const rows of sql`SELECT id FROM posts ORDER BY id`.cursor(8)) stored.push(...rows.map((row) => row.id));
  assert.strictEqual(stored.length, WORKERS * ROUNDS);
  assert.deepStrictEqual(heard.sort((a, b) => a - b), stored);
  await Promise.all(nodes.map((each) => each.end()));
  console.log(`${stored.length} rows were committed, and each was announced once`);
}

main();
