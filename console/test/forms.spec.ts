// The forms of the Schema and Access screens, with hostile names, and what they say about locks.

import { changeGrants, OF_TABLES, type Grants } from '../src/screens/access/changes.ts';
import { blocking, type Level } from '../src/sql/locks.ts';
import { identifier, literal } from '../src/sql/quote.ts';
import { expect, HOSTILE, test } from './fixtures.ts';

const [NAME, TEXT] = [identifier(HOSTILE), literal(HOSTILE)];

test('a statement takes the locks that the console announces', async ({ db }) => {
  const t = 'public."a"" validate constraint b"';
  await db.sql(`CREATE TABLE ${t} (id int PRIMARY KEY, n int); ALTER TABLE ${t} ADD CONSTRAINT c CHECK (n > 0) NOT VALID;
    CREATE TRIGGER g BEFORE UPDATE ON ${t} FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
    CREATE POLICY p ON ${t} USING (true); CREATE SEQUENCE s; CREATE VIEW v AS SELECT 1 AS a`);
  const statements = [
    ...[
      'ADD COLUMN m int',
      'ADD UNIQUE (n)',
      `ADD FOREIGN KEY (n) REFERENCES ${t}`,
      'VALIDATE CONSTRAINT c',
      'DISABLE TRIGGER g',
      'ENABLE ROW LEVEL SECURITY',
    ].map((action) => `ALTER TABLE ${t} ${action}`),
    `COMMENT ON TABLE ${t} IS 'a'`,
    `CREATE INDEX ON ${t} (n)`,
    `CREATE OR REPLACE TRIGGER g BEFORE UPDATE ON ${t} FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()`,
    `CREATE POLICY q ON ${t} USING (true)`,
    `DROP POLICY p ON ${t}`,
    `DROP TRIGGER g ON ${t}`,
    `GRANT SELECT (n) ON TABLE ${t} TO PUBLIC`,
    'GRANT CREATE ON SCHEMA public TO PUBLIC',
    'ALTER SEQUENCE s INCREMENT 2',
    'CREATE OR REPLACE VIEW v AS SELECT 2 AS a',
  ];
  const level = `SELECT CASE WHEN bool_or(mode = 'AccessExclusiveLock') THEN 'everything'
      WHEN bool_or(mode ~ '^(Share|ShareRowExclusive|Exclusive)Lock') THEN 'writers' ELSE 'nothing' END
    FROM pg_locks WHERE pid = pg_backend_pid() AND relation >= 16384`;
  const taken = (await db.sql(statements.map((sql) => `BEGIN; ${sql}; ${level}; ROLLBACK;`).join('\n'))).split(
    '\n',
  ) as Level[];
  expect(statements.map((sql) => [sql, blocking([sql])])).toEqual(statements.map((sql, at) => [sql, taken[at]]));
});

test('column grants survive the loss of the same privilege on the table', async ({ db }) => {
  const grants = (SELECT: string[]): Grants => ({ ...Object.fromEntries(OF_TABLES.map((it) => [it, []])), SELECT });
  const change = changeGrants('t', 'public', grants(['', 'a']), grants(['a'])).join(';');
  const readable = await db.sql(`CREATE TABLE t (a int, b int); GRANT SELECT, SELECT (a) ON t TO PUBLIC; ${change};
    SELECT has_column_privilege('public', 't', 'a', 'SELECT'), has_column_privilege('public', 't', 'b', 'SELECT')`);
  expect(readable).toBe('t|f');
});

test('forms create and change a table with its columns, index, trigger and policy', async ({ ui, db }) => {
  await ui.logIn();
  await ui.open('Schema', 'Functions');
  await ui.click('New function');
  await ui.write('BEGIN NEW.n := length($body$abc$body$); RETURN NEW; END');
  await ui.fill({ Name: HOSTILE, Returns: 'trigger' });
  await ui.inspect('function');
  await ui.confirm('CREATE FUNCTION');
  await ui.click('Edit');
  await expect(ui.dialog).toContainText('NEW.n := length');
  await ui.write(
    `CREATE OR REPLACE FUNCTION ${NAME}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := NEW.n + 1; RETURN NEW; END';`,
  );
  await ui.confirm('NEW.n + 1');

  await ui.follow('Tables');
  await ui.click('New table');
  await ui.fill({ Name: HOSTILE, 'Name of column 2': HOSTILE, 'Default of column 2': `'7'` });
  await ui.inspect('table');
  await ui.confirm('CREATE TABLE');
  await db.sql(
    `INSERT INTO ${NAME} DEFAULT VALUES; CREATE POLICY ${NAME} ON ${NAME} AS RESTRICTIVE TO postgres USING (id > 0)`,
  );
  await ui.follow(HOSTILE);

  await ui.click('Edit', ui.row('Columns', HOSTILE));
  await ui.fill({ Name: 'n', Type: 'integer', Default: '8', 'Not null': true });
  await ui.click('Run');
  await expect(ui.dialog.getByRole('alert')).toContainText('42804');
  await ui.fill({ Conversion: `${NAME}::integer` });
  await ui.inspect('column');
  await ui.confirm('Blocks readers and writers');
  await ui.submit(
    'New column',
    { Name: HOSTILE, Type: 'integer', Value: ['Generated from other columns'], Expression: 'n * 2' },
    'STORED',
  );
  await ui.submit('New index', { n: true, id: true, Unique: true }, 'Does not block writers');
  await expect(ui.panel('Indexes')).toContainText('(n, id)');
  await ui.submit('New trigger', { Name: HOSTILE, Function: [`public.${NAME}`] }, 'BEFORE INSERT');
  expect(await db.sql(`INSERT INTO ${NAME} DEFAULT VALUES; TABLE ${NAME} ORDER BY 1`)).toBe('1|7|14\n2|9|18');

  await ui.submit('Disable', {}, 'DISABLE TRIGGER');
  await ui.click('Edit', ui.row('Triggers', 'disabled'));
  await ui.write(`CREATE OR REPLACE TRIGGER ${NAME} BEFORE UPDATE ON ${NAME} FOR EACH ROW EXECUTE FUNCTION ${NAME}()`);
  await ui.confirm('BEFORE UPDATE');
  await expect(ui.row('Triggers', 'before update')).toContainText('disabled');
  await ui.submit('Edit', { Command: ['DELETE'] }, 'DROP POLICY', ui.panel('Policies'));
  await ui.submit('Edit table', { Name: 'renamed' }, 'RENAME');
  expect(await db.sql('SELECT tablename, permissive, roles, cmd, qual FROM pg_policies')).toBe(
    'renamed|RESTRICTIVE|{postgres}|DELETE|(id > 0)',
  );
});

test('forms manage types, sequences, views, extensions and collections', async ({ ui, db }) => {
  await db.sql(`CREATE DOMAIN positive AS int DEFAULT 1 CHECK (VALUE > 0); CREATE TYPE pair AS (a int, b int);
    CREATE VIEW v WITH (security_invoker) AS SELECT 1 AS a`);
  await ui.logIn();
  await ui.open('Schema', 'Types');
  await ui.submit('New type', { Name: HOSTILE, 'Label 1': HOSTILE }, 'AS ENUM');
  await ui.click('Edit', ui.row('Types', 'enum'));
  await ui.click('Add label');
  await ui.fill({ Name: 'mood', 'Label 1': 'calm', 'Label 2': HOSTILE });
  await ui.inspect('type');
  await ui.confirm('ADD VALUE');
  await ui.submit(
    'Edit',
    { Default: '', 'Constraint 1, definition': 'CHECK (VALUE >= 0)' },
    'DROP DEFAULT',
    ui.row('Types', 'domain'),
  );
  await ui.submit('Edit', { 'Attribute 2': 'c', 'Attribute 2, definition': 'text' }, 'RENAME', ui.row('Types', 'pair'));
  expect(await db.sql(`SELECT ${TEXT}::mood > 'calm', 0::positive, ('(1,x)'::pair).c`)).toBe('t|0|x');

  await ui.follow('Sequences');
  await ui.submit('New sequence', { Name: HOSTILE }, 'CREATE SEQUENCE');
  await ui.submit('Edit', { Name: 's', 'Next value': '9007199254740993' }, 'RESTART');
  await ui.follow('Views');
  await ui.click('Edit', ui.panel('Views'));
  await ui.write('SELECT 2 AS a;');
  await ui.confirm('security_invoker');
  await ui.follow('Extensions');
  await ui.submit('Install', {}, 'CREATE EXTENSION', ui.row('Extensions', 'citext'));
  expect(await db.sql(`SELECT nextval('s'), a, 'a'::citext = 'A' FROM v`)).toBe('9007199254740993|2|t');

  await ui.follow('Collections');
  await ui.submit(
    'New collection',
    { Name: HOSTILE, 'JSON Schema': `{"required": ["it's"]}`, 'New index on the paths': 'a.b' },
    'doc_create',
  );
  await expect(ui.panel('Collections')).toContainText(`{"required": ["it's"]}`);
  await ui.inspect('collections');
  await ui.submit('Edit', { 'JSON Schema': '{"required": ["total"]}' }, 'doc_validate');
  await expect(db.sql(`INSERT INTO ${NAME} (doc) VALUES ('{}')`)).rejects.toThrow('total');
});

test('a role gets a password, grants and limits, and is dropped', async ({ ui, db, page, cluster }) => {
  await db.sql(`CREATE SCHEMA ${NAME}; CREATE TABLE ${NAME}.tickets (id serial)`);
  await ui.logIn();
  await ui.open('Access');
  await ui.submit('New role', { Name: 'clerk', Password: HOSTILE, 'Log in': true, pg_monitor: true }, `PASSWORD '***'`);
  await ui.submit('Edit', { pg_monitor: false }, 'REVOKE', ui.row('Roles', 'clerk'));
  await ui.submit(
    'Grants',
    { 'INSERT on the whole table': true },
    'USAGE ON SEQUENCE',
    ui.panel('Table privileges of clerk'),
  );
  await ui.submit(
    'Grants',
    { 'On all its tables': ['GRANT'] },
    'DEFAULT PRIVILEGES',
    ui.row('Schema privileges of clerk', HOSTILE),
  );
  const response = await fetch(`${cluster.console}/api/v1/sql`, {
    method: 'POST',
    headers: { Authorization: `Basic ${btoa(`clerk:${HOSTILE}`)}`, 'Content-Type': 'application/json' },
    body: JSON.stringify({ database: db.name, sql: `INSERT INTO ${NAME}.tickets DEFAULT VALUES RETURNING id` }),
  });
  expect(await response.text()).toContain('INSERT 0 1');

  await ui.open('Cluster', 'Pools');
  await ui.submit(
    'Limits',
    { Sessions: '50', 'Open transactions': '4' },
    'max_active_transactions',
    ui.row('Pools', 'clerk'),
  );
  await expect(ui.row('Pools', 'clerk').getByRole('cell')).toContainText(['50', '4']);
  await ui.inspect('pools');

  await ui.open('Access');
  await ui.click('Drop', ui.row('Roles', 'clerk'));
  await ui.fill({ 'New owner of its objects': ['postgres'] });
  await page.getByLabel('to confirm').fill('clerk');
  await ui.confirm('DROP OWNED');
  expect(await db.sql(`SELECT to_regrole('clerk'), id FROM ${NAME}.tickets`)).toBe('|1');
});
