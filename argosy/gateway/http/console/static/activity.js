// The page of sessions, statements and gateways.

import { clockTime, counted, duration, element, fill, fillFigures, fillTable, keyElement, load, rate, size, whole } from "./common.js";

const POLL_MILLISECONDS = 2000;
const PROTOCOLS = { pg: "PostgreSQL", etcd: "etcd" };

let previous = null;

const text = (value, className = "") => Object.assign(element("td", className, `${value}`), { title: `${value}` });
const number = (value) => element("td", "number", value);
const statement = (query) => Object.assign(keyElement("td", query), { className: "key statement" });
const age = (seconds) => (seconds >= 120 ? `${whole(seconds / 60)} min` : duration(seconds));

function sessionRow(session) {
  const blockers = session.blocked_by.map((pid) => pid || "another client").join(", ");
  const wait = blockers ? `${session.wait_event} lock of ${blockers}` : session.wait_event ?? "";
  return element("tr", "",
    text(session.pid), text(session.node), text(session.user), text(session.database), text(session.application),
    text(session.state, session.state.startsWith("idle in") ? "warning" : ""),
    number(age(session.state_seconds)), number(age(session.transaction_seconds)),
    text(wait, blockers ? "danger" : ""), statement(session.query));
}

function statementRow({ query, user, database, calls, total_seconds: seconds, max_seconds: longest, rows, range_requests: requests, retries }) {
  const figures = [whole(calls), age(seconds), duration(seconds / calls), duration(longest), rate(rows / calls), rate(requests / calls), whole(retries)];
  return element("tr", "", statement(query), text(user ?? "–"), text(database), ...figures.map(number));
}

/** Return the row of a gateway, with its rates since the previous document unless it has restarted. */
function gatewayRow(gateway, time) {
  const before = previous?.gateways.find((each) => each.node === gateway.node && each.protocol === gateway.protocol);
  const change = (name) => (before && before.requests <= gateway.requests ? gateway[name] - before[name] : null);
  const perSecond = (name) => (change(name) === null ? "–" : rate(change(name) / (time - previous.time)));
  const mean = duration(change("requests") ? change("total_seconds") / change("requests") : null);
  const figures = [whole(gateway.connections), perSecond("requests"), mean, perSecond("errors"), perSecond("lock_waits"), size(gateway.memory_bytes)];
  return element("tr", "", text(gateway.node), text(PROTOCOLS[gateway.protocol]), ...figures.map(number));
}

function show(activity) {
  const { time, counts, sessions, statements, gateways } = activity;
  fill("identity", [`seen from node ${activity.node} at ${clockTime(time)}`]);
  fillFigures([
    ["Sessions", whole(counts.sessions)],
    ["Active", whole(counts.active)],
    ["Idle in transaction", whole(counts.idle_in_transaction)],
    ["Waiting for a lock", whole(counts.blocked)],
    ["Oldest transaction", age(sessions[0]?.transaction_seconds)],
  ]);
  fill("session-extent", [`${whole(sessions.length)} of ${counted(counts.sessions, "session")}, oldest transaction first`]);
  fillTable("sessions", sessions.map(sessionRow), 10, "No PostgreSQL client is connected.");
  fill("statement-extent", [`${whole(statements.length)} of ${counted(counts.statements, "statement")}, by total time`]);
  fillTable("statements", statements.map(statementRow), 10, "No statement has been counted yet.");
  fillTable("gateways", gateways.map((each) => gatewayRow(each, time)), 8, "No node has --pg-listen or --etcd-listen.");
  previous = activity;
}

async function update() {
  const activity = await load("api/activity");
  if (activity.error) throw new Error(activity.error);
  if (activity.time !== previous?.time) show(activity);
  return activity.silent_nodes.map((node) => `A gateway of node ${node} does not answer, so the lists may be incomplete.`);
}

async function poll() {
  if (!document.hidden || !previous) {
    let problems;
    try {
      problems = await update();
      document.body.classList.remove("offline");
    } catch (error) {
      problems = [`This page is not being updated: ${error.message}`];
      document.body.classList.add("offline");
    }
    fill("problems", problems.map((each) => element("li", "", each)));
  }
  setTimeout(poll, POLL_MILLISECONDS);
}

poll();
