CREATE TABLE loose (id INTEGER PRIMARY KEY, v);
INSERT INTO loose VALUES (1, 9), (2, '9'), (7, 10);
CREATE TABLE notes (
    id INTEGER PRIMARY KEY,
    added TEXT DEFAULT (datetime('now')),
    stamp TEXT DEFAULT CURRENT_TIMESTAMP,
    due DATE DEFAULT (date('now', 'start of month', '+7 days')),
    clock TEXT DEFAULT (time('now', 'localtime')),
    universal TEXT DEFAULT (datetime('now', 'utc')),
    midnight TEXT DEFAULT (datetime('now', 'localtime', 'localtime', 'start of day', 'utc')),
    iso TEXT DEFAULT (strftime('%Y-%m-%dT%H:%M:%SZ', 'now')),
    seconds INTEGER DEFAULT (strftime('%s', 'now')),
    epoch INTEGER DEFAULT (unixepoch()),
    julian REAL DEFAULT (round(julianday('now'), 1)),
    token TEXT DEFAULT (lower(hex(randomblob(16)))),
    done BOOLEAN NOT NULL DEFAULT 0 CHECK (done IN (0, 1) AND (done = 0 OR due IS NOT NULL)),
    mail TEXT DEFAULT 'a@b.c' CHECK (instr(mail, '@') > 1 AND mail GLOB '[a-z]*.?' AND mail <> char(33)),
    price REAL DEFAULT 1.256,
    rounded REAL GENERATED ALWAYS AS (round(max(price, 0), 2)) STORED,
    kind TEXT GENERATED ALWAYS AS (iif(price > 1, 'high', ifnull(mail, ''))) STORED,
    day DATE GENERATED ALWAYS AS (date(epoch, 'unixepoch')) STORED,
    CHECK (added >= datetime(due, '-2 months'))
);
CREATE UNIQUE INDEX by_mail ON notes (mail COLLATE NOCASE) WHERE done = 1;
