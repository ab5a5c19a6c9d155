-- A shop, with the keys and indexes that Django creates. Customer 1 has a tenth of the purchases.
CREATE TABLE customer (id bigint PRIMARY KEY, username varchar(150) NOT NULL UNIQUE, email varchar(254) NOT NULL,
    is_staff boolean NOT NULL, last_login timestamptz);
CREATE TABLE product (id bigint PRIMARY KEY, name varchar(80) NOT NULL, keywords text[] NOT NULL, details jsonb NOT NULL);
CREATE TABLE purchase (id bigint PRIMARY KEY, customer_id bigint NOT NULL, agent_id bigint, status varchar(12) NOT NULL,
    placed timestamptz NOT NULL, shipped timestamptz, total numeric(10, 2) NOT NULL);
CREATE TABLE line (id bigint PRIMARY KEY, purchase_id bigint NOT NULL, product_id bigint NOT NULL, quantity integer NOT NULL);
INSERT INTO customer SELECT n, 'user' || n, 'User' || n || '@example.com', n % 500 = 0,
    CASE WHEN n % 3 > 0 THEN timestamptz '2024-01-01 00:00+00' + n * 7 % 10000 * interval '1 hour' END FROM generate_series(1, 10000) n;
INSERT INTO product SELECT n, md5(n::text), ARRAY['sale', 'word' || n % 1000], jsonb_build_object('sku', 's' || n, 'size', n % 4)
    FROM generate_series(1, 5000) n;
INSERT INTO purchase SELECT n, CASE WHEN n % 10 = 0 THEN 1 ELSE n * 7 % 9973 + 1 END, CASE WHEN n % 20 = 3 THEN n % 499 + 1 END,
    CASE WHEN n % 701 = 0 THEN 'disputed' WHEN n % 11 = 0 THEN 'returned' ELSE 'delivered' END,
    timestamptz '2024-01-01 00:00+00' + n / 2 * interval '20 minutes',
    CASE WHEN n % 701 > 0 THEN timestamptz '2024-01-03 00:00+00' + n * interval '10 minutes' END, n * 31 % 50021 / 100.0
    FROM generate_series(1, 50000) n;
INSERT INTO line SELECT n, n * 4 / 9 + 1, n * 13 % 4999 + 1, n % 5 + 1 FROM generate_series(1, 100000) n;
CREATE INDEX ON customer (upper(email::text));
CREATE INDEX ON customer (last_login);
CREATE INDEX ON product (name);
CREATE INDEX ON product USING gin (keywords);
CREATE INDEX ON product USING gin (details);
CREATE INDEX ON purchase (customer_id);
CREATE INDEX ON purchase (agent_id);
CREATE INDEX ON purchase (status);
CREATE INDEX ON purchase (placed);
CREATE INDEX ON purchase (shipped);
CREATE UNIQUE INDEX ON line (purchase_id, product_id);
CREATE INDEX ON line (product_id);
-- A code forge in the manner of Gitea: columns are nullable, and flags are indexed. Repository 1 has a third of the topics.
CREATE TABLE repository (id bigint PRIMARY KEY, owner_id bigint, lower_name varchar(255) NOT NULL, is_private boolean, updated_unix bigint);
CREATE TABLE access (id bigint PRIMARY KEY, user_id bigint, repo_id bigint, mode integer);
CREATE TABLE topic (id bigint PRIMARY KEY, repo_id bigint, number bigint, poster_id bigint, name varchar(255), milestone_id bigint,
    is_closed boolean, is_pull boolean, created_unix bigint, updated_unix bigint);
CREATE TABLE label (id bigint PRIMARY KEY, repo_id bigint, name varchar(255));
CREATE TABLE topic_label (id bigint PRIMARY KEY, topic_id bigint, label_id bigint);
CREATE TABLE comment (id bigint PRIMARY KEY, type integer, poster_id bigint, topic_id bigint, created_unix bigint);
CREATE TABLE action (id bigint PRIMARY KEY, user_id bigint, repo_id bigint, is_deleted boolean NOT NULL, created_unix bigint);
INSERT INTO repository SELECT n, n % 700 + 1, 'repo' || n, n % 4 = 0, 1700000000 + n * 37 % 3001 FROM generate_series(1, 3000) n;
INSERT INTO access SELECT n, n % 2003 + 1, n * 7 % 2999 + 2, n % 3 + 1 FROM generate_series(1, 10000) n;
INSERT INTO topic SELECT n, CASE WHEN n % 3 = 0 THEN 1 ELSE n % 997 + 2 END, n, n * 11 % 2003 + 1, 'topic ' || n,
    CASE WHEN n % 7 = 0 THEN n % 401 + 1 ELSE 0 END, n % 10 > 0, n % 11 < 4, 1700000000 + n * 60, 1704000000 + n * 7919 % 50021
    FROM generate_series(1, 50000) n;
INSERT INTO label SELECT n, n / 5 + 1, (ARRAY['bug', 'feature', 'question', 'docs', 'stale'])[n % 5 + 1] FROM generate_series(0, 4994) n;
INSERT INTO topic_label SELECT id, id, (repo_id - 1) * 5 + id / 10 % 5 FROM topic WHERE id % 13 < 9;
INSERT INTO comment SELECT n, CASE WHEN n % 4 = 0 THEN n % 29 ELSE 0 END, n * 17 % 2003 + 1, n * 3 % 49999 + 1, 1700000000 + n * 30
    FROM generate_series(1, 100000) n;
INSERT INTO action SELECT n, CASE WHEN n % 5 = 0 THEN 1 ELSE n % 499 + 2 END, n % 2999 + 1, n % 101 = 0, 1700000000 + n * 50
    FROM generate_series(1, 50000) n;
CREATE UNIQUE INDEX ON repository (owner_id, lower_name);
CREATE INDEX ON repository (is_private);
CREATE INDEX ON repository (updated_unix);
CREATE UNIQUE INDEX ON access (user_id, repo_id);
CREATE INDEX ON topic (is_closed);
CREATE INDEX ON topic (is_pull);
CREATE UNIQUE INDEX ON topic (repo_id, number);
CREATE INDEX ON topic (poster_id);
CREATE INDEX ON topic (milestone_id);
CREATE INDEX ON topic (created_unix);
CREATE INDEX ON topic (updated_unix);
CREATE INDEX ON label (repo_id);
CREATE UNIQUE INDEX ON topic_label (topic_id, label_id);
CREATE INDEX ON comment (type);
CREATE INDEX ON comment (poster_id);
CREATE INDEX ON comment (topic_id);
CREATE INDEX ON comment (created_unix);
CREATE INDEX ON action (user_id, is_deleted);
CREATE INDEX ON action (created_unix, user_id, is_deleted);
-- An experiment tracker in the manner of MLflow: the keys are random texts, and the primary keys begin with a name.
CREATE TABLE runs (run_uuid varchar(32) PRIMARY KEY, experiment_id integer, lifecycle_stage varchar(20), start_time bigint);
CREATE TABLE params (key varchar(250), run_uuid varchar(32), value varchar(8000) NOT NULL, PRIMARY KEY (key, run_uuid));
CREATE TABLE latest_metrics (key varchar(250), run_uuid varchar(32), value float8 NOT NULL, is_nan boolean NOT NULL, PRIMARY KEY (key, run_uuid));
CREATE TABLE metrics (key varchar(250), "timestamp" bigint, step bigint, run_uuid varchar(32), value float8,
    PRIMARY KEY (key, "timestamp", step, run_uuid, value));
CREATE TABLE model_versions (name varchar(256), version integer, current_stage varchar(20), run_id varchar(32), PRIMARY KEY (name, version));
INSERT INTO runs SELECT md5(n::text), n % 251, CASE WHEN n % 20 = 0 THEN 'deleted' ELSE 'active' END, n * 1000 FROM generate_series(1, 10000) n;
INSERT INTO params SELECT k, md5(n::text), (n % 7)::text FROM generate_series(1, 10000) n, unnest(ARRAY['rate', 'depth', 'seed']) k;
INSERT INTO params SELECT 'dropout', md5((n * 300)::text), '0.1' FROM generate_series(1, 30) n;
INSERT INTO latest_metrics SELECT k, md5(n::text), n * 37 % 10007 / 8.0, false FROM generate_series(1, 10000) n, unnest(ARRAY['loss', 'score']) k;
INSERT INTO metrics SELECT k, n, n % 25, md5((n / 25 + 1)::text), n % 97 FROM generate_series(0, 24999) n, unnest(ARRAY['loss', 'score']) k;
INSERT INTO model_versions SELECT 'model' || n / 10, n % 10 + 1, CASE n % 10 WHEN 8 THEN 'Production' WHEN 9 THEN 'Staging' ELSE 'None' END,
    md5((n + 1)::text) FROM generate_series(0, 9999) n;
CREATE INDEX ON runs (experiment_id);
CREATE INDEX ON params (run_uuid);
CREATE INDEX ON latest_metrics (run_uuid);
CREATE INDEX ON metrics (run_uuid);
