// node-pg-migrate: migrations under an advisory lock, and the reverse migrations that it derives.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { runner } from 'node-pg-migrate';
import pg from 'pg';

const migrations = [
  (pgm) => {
    pgm.createExtension('pgcrypto');
    pgm.createType('state', ['open', 'done']);
    pgm.createDomain('positive', 'integer', { check: 'VALUE > 0' });
    pgm.createTable('task', {
      id: 'id',
      token: { type: 'uuid', default: pgm.func('gen_random_uuid()') },
      state: { type: 'state', default: 'open', comment: 'Set by the owner.' },
      hours: 'positive',
      parent: { type: 'integer', references: 'task', onDelete: 'CASCADE', deferrable: true },
    });
    pgm.createIndex('task', 'token', { unique: true, where: "state = 'open'", include: 'hours' });
  },
  (pgm) => {
    pgm.addColumns('task', { edits: { type: 'integer', notNull: true, default: 0 } });
    const trigger = { when: 'BEFORE', operation: 'UPDATE', level: 'ROW', language: 'plpgsql' };
    pgm.createTrigger('task', 'count_edits', trigger, 'BEGIN NEW.edits := OLD.edits + 1; RETURN NEW; END');
    pgm.renameTypeValue('state', 'done', 'closed');
    pgm.createPolicy('task', 'open_only', { using: "state = 'open'" });
    pgm.createMaterializedView('total', {}, 'SELECT sum(hours) FROM task');
  },
];
mkdirSync('migrations');
migrations.forEach((up, i) => writeFileSync(`migrations/170000000000${i}_step.mjs`, `export const up = ${up};`));

const db = new pg.Client();
await db.connect();
const rows = async (text) => (await db.query({ text, rowMode: 'array' })).rows;
const migrate = async (direction, count) =>
  (await runner({ dbClient: db, dir: 'migrations', migrationsTable: 'migrations', singleTransaction: true, direction, count })).length;

assert.equal(await migrate('up', 1), 1);
await rows('INSERT INTO task (hours) VALUES (3)');
assert.equal(await migrate('up'), 1);
assert.deepEqual(await rows("UPDATE task SET state = 'closed' RETURNING edits"), [[1]]);
assert.deepEqual(await rows('TABLE total'), [['3']]);
await assert.rejects(rows('UPDATE task SET hours = 0'), { code: '23514' });
assert.equal(await migrate('down', 2), 2);
assert.deepEqual(await rows("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), [['migrations']]);
await db.end();
