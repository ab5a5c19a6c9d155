-- Django: a change list
SELECT * FROM purchase ORDER BY id DESC LIMIT 100;
-- Django: its fifth page with related rows
SELECT * FROM purchase p INNER JOIN customer c ON p.customer_id = c.id LEFT OUTER JOIN customer a ON p.agent_id = a.id ORDER BY p.id DESC LIMIT 100 OFFSET 400;
-- Django: related rows at two levels
SELECT * FROM line l INNER JOIN purchase p ON l.purchase_id = p.id INNER JOIN customer c ON p.customer_id = c.id
    INNER JOIN product d ON l.product_id = d.id ORDER BY l.id DESC LIMIT 100;
-- Django: an ascending column and the descending key
SELECT * FROM purchase ORDER BY placed ASC, id DESC LIMIT 100;
-- Django: a nullable column, ascending
SELECT * FROM customer ORDER BY last_login ASC, id DESC LIMIT 100;
-- Django: a nullable column, descending
SELECT * FROM purchase ORDER BY shipped DESC, id DESC LIMIT 100;
-- Django: the order of a related column
SELECT l.*, d.name FROM line l INNER JOIN product d ON l.product_id = d.id ORDER BY d.name ASC, l.id DESC LIMIT 100;
-- Django: a filter on a common value
SELECT * FROM purchase WHERE status = 'delivered' ORDER BY placed DESC, id DESC LIMIT 100;
-- Django: a filter on a rare value
SELECT * FROM purchase WHERE status = 'disputed' ORDER BY placed DESC, id DESC LIMIT 100;
-- Django: the count of two filters
SELECT COUNT(*) FROM purchase WHERE customer_id = 1 AND status = 'disputed';
-- Django: a filter on an empty field
SELECT * FROM purchase WHERE shipped IS NULL ORDER BY id DESC LIMIT 100;
-- Django: the bounds of a date hierarchy
SELECT MIN(placed), MAX(placed) FROM purchase WHERE status = 'delivered';
-- Django: the days of a date hierarchy
SELECT DISTINCT DATE_TRUNC('day', placed AT TIME ZONE 'UTC') FROM purchase
    WHERE placed >= '2024-03-01 00:00+00'::timestamptz AND placed < '2024-03-08 00:00+00'::timestamptz AND placed IS NOT NULL ORDER BY 1;
-- Django: one day with a common value
SELECT * FROM purchase WHERE status = 'delivered' AND placed >= '2024-03-01 00:00+00'::timestamptz
    AND placed < '2024-03-02 00:00+00'::timestamptz ORDER BY id DESC LIMIT 100;
-- Django: an exact search in a related table
SELECT p.* FROM purchase p INNER JOIN customer c ON p.customer_id = c.id WHERE UPPER(c.email::text) = UPPER('user77@example.com') ORDER BY p.id DESC;
-- Django: a search in two fields
SELECT * FROM customer WHERE UPPER(email::text) = UPPER('user77@example.com') OR username = 'user78' ORDER BY username;
-- Django: a prefix search
SELECT * FROM product WHERE name::text LIKE 'ab%' ORDER BY id DESC LIMIT 20;
-- Django: a filter through many rows, with DISTINCT
SELECT DISTINCT p.* FROM purchase p INNER JOIN line l ON p.id = l.purchase_id WHERE l.product_id = 77 ORDER BY p.id DESC LIMIT 100;
-- Django: a page of DISTINCT rows with a common filter
SELECT DISTINCT p.* FROM purchase p INNER JOIN line l ON p.id = l.purchase_id WHERE l.quantity > 1 ORDER BY p.id LIMIT 100;
-- Django: a filter through many rows, with EXISTS
SELECT * FROM purchase p WHERE EXISTS(SELECT 1 AS a FROM purchase u0 INNER JOIN line u1 ON u0.id = u1.purchase_id
    WHERE u1.product_id = 77 AND u0.id = p.id LIMIT 1) ORDER BY p.id DESC LIMIT 100;
-- Django: an exclusion
SELECT * FROM purchase p WHERE NOT EXISTS(SELECT 1 AS a FROM line u1 WHERE u1.quantity = 5 AND u1.purchase_id = p.id LIMIT 1) ORDER BY p.id LIMIT 100;
-- Django: rows without children
SELECT p.* FROM purchase p LEFT OUTER JOIN line l ON p.id = l.purchase_id WHERE l.id IS NULL ORDER BY p.id DESC LIMIT 20;
-- Django: an annotation with a count
SELECT c.*, COUNT(p.id) FROM customer c LEFT OUTER JOIN purchase p ON c.id = p.customer_id GROUP BY c.id ORDER BY c.id DESC LIMIT 100;
-- Django: an annotation with a subquery
SELECT c.id, (SELECT u0.placed FROM purchase u0 WHERE u0.customer_id = c.id ORDER BY u0.placed DESC LIMIT 1) FROM customer c ORDER BY c.username DESC LIMIT 100;
-- Django: a sliced prefetch
SELECT * FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY customer_id ORDER BY id DESC) AS qual0 FROM purchase
    WHERE customer_id IN (2, 3, 5, 7, 11, 13, 17, 19, 23, 29)) qualify WHERE qual0 <= 3 ORDER BY id;
-- Django: a key of a JSON field and an array field
SELECT id FROM product WHERE details @> '{"sku": "s77"}' OR keywords && ARRAY['word5', 'word6']::text[] ORDER BY id DESC LIMIT 100;
-- Django: a common element of an array
SELECT id FROM product WHERE keywords @> ARRAY['sale']::text[] ORDER BY name LIMIT 20;
-- Django: an update through a relation
UPDATE purchase SET status = 'returned' WHERE id IN (SELECT u0.id FROM purchase u0 INNER JOIN customer u1 ON u0.customer_id = u1.id WHERE u1.username = 'user77');
-- Django: a cascading delete
DELETE FROM line WHERE purchase_id IN (SELECT id FROM purchase WHERE customer_id = 77);
-- Django: the next row of a queue
SELECT * FROM purchase WHERE status = 'returned' ORDER BY placed LIMIT 1 FOR UPDATE SKIP LOCKED;
-- Gitea: the open topics of a large repository
SELECT topic.* FROM topic INNER JOIN repository ON topic.repo_id = repository.id WHERE topic.repo_id = 1 AND topic.is_closed = false
    AND topic.is_pull = false ORDER BY topic.created_unix DESC, topic.id DESC LIMIT 20;
-- Gitea: the closed topics of a small repository
SELECT topic.* FROM topic INNER JOIN repository ON topic.repo_id = repository.id WHERE topic.repo_id = 77 AND topic.is_closed = true
    AND topic.is_pull = false ORDER BY topic.created_unix DESC, topic.id DESC LIMIT 20;
-- Gitea: recently updated topics
SELECT * FROM topic WHERE repo_id = 1 AND is_closed = true ORDER BY updated_unix DESC, created_unix DESC, id DESC LIMIT 20 OFFSET 20;
-- Gitea: the count for a tab
SELECT count(*) FROM topic INNER JOIN repository ON topic.repo_id = repository.id WHERE topic.repo_id = 1 AND topic.poster_id = 77 AND topic.is_closed = true;
-- Gitea: the topics of a milestone
SELECT * FROM topic WHERE repo_id = 1 AND milestone_id IN (77) AND is_closed = true ORDER BY created_unix DESC, id DESC LIMIT 20;
-- Gitea: the topics without a milestone
SELECT * FROM topic WHERE repo_id = 77 AND milestone_id = 0 ORDER BY created_unix ASC, id ASC LIMIT 20;
-- Gitea: a filter by the count of labels
SELECT * FROM topic WHERE repo_id = 1 AND 1 = (SELECT count(*) FROM topic_label WHERE topic_id = topic.id AND label_id IN (2))
    ORDER BY created_unix DESC, id DESC LIMIT 20;
-- Gitea: a filter by the names of labels
SELECT * FROM topic WHERE repo_id = 77 AND id IN (SELECT topic_label.topic_id FROM topic_label INNER JOIN label ON label.id = topic_label.label_id
    WHERE label.name IN ('bug') GROUP BY topic_label.topic_id) ORDER BY created_unix DESC, id DESC LIMIT 20;
-- Gitea: the topics with any label
SELECT * FROM topic WHERE repo_id = 77 AND id IN (SELECT topic_id FROM topic_label) ORDER BY created_unix DESC, id DESC LIMIT 20;
-- Gitea: the topics without a label
SELECT * FROM topic WHERE repo_id = 77 AND id NOT IN (SELECT topic_id FROM topic_label) ORDER BY created_unix DESC, id DESC LIMIT 20;
-- Gitea: the labels of a page
SELECT * FROM label LEFT JOIN topic_label ON topic_label.label_id = label.id WHERE topic_label.topic_id IN (3, 6, 9, 12, 15, 18, 21, 24, 27, 30)
    ORDER BY label.name, topic_label.id;
-- Gitea: an order by a scoped label
SELECT topic.id FROM topic LEFT JOIN topic_label ON topic.id = topic_label.topic_id LEFT JOIN label ON label.id = topic_label.label_id
    AND label.name LIKE 'b%' WHERE topic.repo_id = 77 ORDER BY COALESCE(label.id, 2147483647) ASC, topic.id DESC LIMIT 20;
-- Gitea: the topics that a user takes part in
SELECT id FROM topic WHERE poster_id = 77 OR id IN (SELECT topic_id FROM comment WHERE poster_id = 77) ORDER BY created_unix DESC, id DESC LIMIT 20;
-- Gitea: the counts by repository for an owner
SELECT topic.repo_id, COUNT(*) FROM topic INNER JOIN repository ON topic.repo_id = repository.id WHERE repository.owner_id = 77
    AND topic.is_closed = false GROUP BY topic.repo_id ORDER BY 1;
-- Gitea: the next number
SELECT MAX(number) FROM topic WHERE repo_id = 1;
-- Gitea: the comments of a topic
SELECT * FROM comment WHERE topic_id = 77 AND type = 0 ORDER BY created_unix ASC, id ASC;
-- Gitea: the comments of a large repository
SELECT comment.* FROM comment INNER JOIN topic ON topic.id = comment.topic_id WHERE topic.repo_id = 1 AND comment.type = 0
    ORDER BY comment.created_unix DESC, comment.id DESC LIMIT 30;
-- Gitea: the comments of a small repository
SELECT comment.* FROM comment INNER JOIN topic ON topic.id = comment.topic_id WHERE topic.repo_id = 77 AND comment.type = 0
    ORDER BY comment.created_unix ASC, comment.id ASC LIMIT 30;
-- Gitea: the visible repositories
SELECT * FROM repository WHERE is_private = false OR owner_id = 77 OR id IN (SELECT repo_id FROM access WHERE user_id = 77 AND mode > 0)
    ORDER BY updated_unix DESC LIMIT 20;
-- Gitea: the feed of a busy user
SELECT action.* FROM action INNER JOIN repository ON repository.id = action.repo_id WHERE user_id = 1 AND is_deleted = false
    ORDER BY action.created_unix DESC LIMIT 20;
-- Gitea: the feed of another user
SELECT * FROM action WHERE user_id = 77 AND is_deleted = false AND repo_id IN (SELECT id FROM repository WHERE is_private = false OR owner_id = 77)
    ORDER BY created_unix DESC LIMIT 20;
-- Gitea: a heat map
SELECT created_unix / 900 * 900 AS slot, count(user_id) FROM action WHERE user_id = 77 AND is_deleted = false AND created_unix > 1700500000 GROUP BY slot ORDER BY slot;
-- Gitea: a counter from a subquery
UPDATE repository SET updated_unix = (SELECT count(*) FROM topic WHERE repo_id = 77 AND is_pull = false AND is_closed = true) WHERE id = 77;
-- Gitea: the removal of old actions
DELETE FROM action WHERE created_unix < 1700002000;
-- MLflow: the runs of an experiment
SELECT DISTINCT runs.*, CASE WHEN start_time IS NULL THEN 1 ELSE 0 END AS clause_1 FROM runs WHERE experiment_id IN (77)
    AND lifecycle_stage IN ('active') ORDER BY clause_1, start_time DESC, run_uuid LIMIT 100 OFFSET 0;
-- MLflow: a filter on a parameter and a metric
SELECT DISTINCT runs.* FROM runs JOIN (SELECT * FROM params WHERE key = 'depth' AND value = '3') anon_1 ON runs.run_uuid = anon_1.run_uuid
    JOIN (SELECT * FROM latest_metrics WHERE key = 'loss' AND value < 900) anon_2 ON runs.run_uuid = anon_2.run_uuid
    WHERE experiment_id IN (77) AND lifecycle_stage IN ('active') ORDER BY start_time DESC, runs.run_uuid LIMIT 100;
-- MLflow: a filter on a rare parameter
SELECT DISTINCT runs.* FROM runs JOIN (SELECT * FROM params WHERE key = 'dropout' AND value = '0.1') anon_1 ON runs.run_uuid = anon_1.run_uuid
    WHERE lifecycle_stage IN ('active', 'deleted') ORDER BY start_time DESC, runs.run_uuid LIMIT 100;
-- MLflow: an order by a metric
SELECT DISTINCT runs.*, CASE WHEN anon_1.is_nan = true THEN 1 WHEN anon_1.value IS NULL THEN 2 ELSE 0 END AS clause_1, anon_1.value FROM runs
    LEFT OUTER JOIN (SELECT * FROM latest_metrics WHERE key = 'score') anon_1 ON runs.run_uuid = anon_1.run_uuid
    WHERE experiment_id IN (77, 78) ORDER BY clause_1, anon_1.value DESC, start_time DESC, runs.run_uuid LIMIT 100;
-- MLflow: the parameters of a page, by its subquery
SELECT params.* FROM (SELECT DISTINCT run_uuid, start_time FROM runs WHERE experiment_id IN (77) ORDER BY start_time DESC LIMIT 25) anon_1
    JOIN params ON anon_1.run_uuid = params.run_uuid ORDER BY 1, 2;
-- MLflow: the metrics of a page, by its keys
SELECT * FROM latest_metrics WHERE run_uuid IN (md5('1'), md5('2'), md5('3'), md5('4')) ORDER BY 1, 2;
-- MLflow: the history of a metric
SELECT * FROM metrics WHERE run_uuid = md5('77') AND key = 'loss' ORDER BY "timestamp", step, value LIMIT 25000;
-- MLflow: the histories of several runs
SELECT * FROM metrics WHERE key = 'loss' AND run_uuid IN (md5('77'), md5('78')) AND step IN (0, 5, 10) ORDER BY run_uuid, "timestamp", step, value LIMIT 2500;
-- MLflow: the last step
SELECT max(step) FROM metrics WHERE run_uuid = md5('77') AND key = 'loss';
-- MLflow: the locks of the latest metrics
SELECT * FROM latest_metrics WHERE run_uuid = md5('77') AND key IN ('loss', 'score') ORDER BY run_uuid, key FOR UPDATE;
-- MLflow: the latest version in each stage
SELECT name, version FROM (SELECT *, row_number() OVER (PARTITION BY name, current_stage ORDER BY version DESC) AS rn FROM model_versions) anon_1
    WHERE name IN ('model77', 'model78') AND rn = 1 ORDER BY 1, 2;
-- MLflow: a page of model versions
SELECT * FROM model_versions WHERE current_stage != 'Deleted_Internal' ORDER BY name ASC, version DESC LIMIT 101;
-- MLflow: a join with the greatest version
SELECT v.* FROM model_versions v JOIN (SELECT name, max(version) AS latest FROM model_versions GROUP BY name) anon_1
    ON v.name = anon_1.name AND v.version = anon_1.latest WHERE v.name = 'model77';
-- MLflow: the removal of deleted runs' parameters
DELETE FROM params WHERE EXISTS (SELECT 1 FROM runs WHERE runs.run_uuid = params.run_uuid AND experiment_id = 77 AND lifecycle_stage = 'deleted');
