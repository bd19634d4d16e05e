// Provokes the cause of each alert, and compares what Overview, `phantomdb doctor` and the metric say of it.
// The alerts that only Prometheus can see have their cases in `packaging/monitoring/alerts.test.yaml`.

import { test as base, expect, type Locator, type Page } from '@playwright/test';
import { execFile } from 'node:child_process';
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { expectAccessible } from './accessibility.ts';
import { SHORT } from './fixtures.ts';
import { BINARY, Node, PASSWORD } from './node.ts';

const STUCK_SAGA = `CREATE SAGA ship() AS (STEP pay DO $$ SELECT 1 $$ PIVOT, STEP send DO $$ SELECT 'm4rker'::text::int $$ RETRY (max 1));
  SELECT saga_start('ship') AS id \\gset
  SELECT saga_wait(:id);`;

interface Topic {
  check: string;
  status: string;
  findings: string[];
}

/** Looks at a cluster through one of its nodes. */
class Observer {
  readonly health: Locator;
  /** The last finding of each check that has failed. */
  readonly #findings = new Map<string, RegExp>();

  private constructor(
    private readonly page: Page,
    private readonly nodes: Node[],
    private readonly role: string,
  ) {
    this.health = page.getByRole('region', { name: 'Health' });
  }

  /** It logs in at the first node, and scrapes all. */
  static async logIn(page: Page, nodes: Node[], role = 'postgres'): Promise<Observer> {
    await page.goto(nodes[0].origin);
    await page.getByLabel('Role').fill(role);
    await page.getByLabel('Password').fill(PASSWORD);
    await page.getByRole('button', { name: 'Log in' }).click();
    return new Observer(page, nodes, role);
  }

  doctor(): Promise<{ code: number; topics: Record<string, Topic> }> {
    return new Promise((resolve, reject) =>
      execFile(BINARY, ['doctor', '--json', '--url', this.nodes[0].url('postgres', this.role)], (error, output) => {
        if (!output) return reject(error ?? new Error('doctor has printed nothing'));
        const topics = Object.fromEntries((JSON.parse(output) as Topic[]).map((topic) => [topic.check, topic]));
        resolve({ code: Number(error?.code ?? 0), topics });
      }),
    );
  }

  /** Returns the sum of a check's samples on the nodes that respond, or undefined if there is none. */
  async metric(check: string, name = 'findings'): Promise<number | undefined> {
    const scrape = async (node: Node): Promise<string> => (await fetch(`${node.origin}/metrics`)).text();
    const pages = await Promise.all(this.nodes.map((node) => scrape(node).catch(() => '')));
    const samples = [
      ...pages.join('').matchAll(new RegExp(`^phantomdb_check_${name}\\{check="${check}".*} (\\d+)$`, 'gm')),
    ];
    return samples.length ? samples.reduce((sum, [, value]) => sum + Number(value), 0) : undefined;
  }

  item(check: string): Locator {
    return this.health.getByRole('listitem').filter({ hasText: `(${check})` });
  }

  /** Waits until the check fails, and expects all three to have this finding. */
  async fails(check: string, finding: RegExp, timeout?: number): Promise<void> {
    await expect.poll(() => this.metric(check), { message: check, timeout }).toBeGreaterThan(0);
    const row = `SELECT DISTINCT topic, status FROM pg_checks WHERE name = '${check}' AND status <> 'unknown'`;
    const [[topic, status], { code, topics }] = await Promise.all([
      this.nodes[0].admin.sql(row).then((found) => found.split('|')),
      this.doctor(),
    ]);
    expect(topics[topic].findings.join('\n')).toMatch(finding);
    expect(topics[topic].status).not.toBe('ok');
    this.#findings.set(check, finding);
    if (status === 'problem') expect([topics[topic].status, code]).toEqual(['problem', 1]);
    await expect(this.item(check)).toContainText(new RegExp(`${status}.*${finding.source}`, 'is'));
  }

  /** Waits until the checks pass, and expects their earlier findings to be gone from all three. */
  async passes(...checks: string[]): Promise<void> {
    for (const check of checks) await expect.poll(() => this.metric(check), { message: check }).toBe(0);
    const rows = `SELECT DISTINCT status FROM pg_checks WHERE name IN ('${checks.join(`', '`)}')`;
    await expect.poll(() => this.nodes[0].admin.sql(rows)).toBe('ok');
    await expect(this.health.getByRole('heading')).toBeVisible();
    const printed = JSON.stringify((await this.doctor()).topics);
    for (const check of checks) {
      await expect(this.item(check)).toBeHidden();
      const finding = this.#findings.get(check);
      if (finding) expect(printed).not.toMatch(finding);
    }
  }

  inspect(name: string): Promise<void> {
    return expectAccessible(this.page, name);
  }
}

interface Fixtures {
  /** Starts a node without a cluster, and logs in. */
  alone: (options?: string[], log?: string) => Promise<[Node, Observer]>;
  /** The first node leads, and each is in a region of its own. */
  three: Node[];
}

const test = base.extend<Fixtures>({
  alone: async ({ page }, use) => {
    const nodes: Node[] = [];
    await use(async (options = [], log) => {
      const node = await Node.alone(options);
      nodes.push(node);
      await node.start(log);
      return [node, await Observer.logIn(page, [node])];
    });
    for (const node of nodes) await node.remove();
  },
  // eslint-disable-next-line no-empty-pattern -- Playwright reads the fixtures that a function needs from this pattern.
  three: async ({}, use) => {
    const nodes = await Node.cluster(['a', 'b', 'c']);
    try {
      for (const node of nodes) await node.start();
      await expect.poll(() => nodes[0].admin.sql('SELECT count(*) FROM pg_nodes WHERE can_stop')).toBe('3');
      await use(nodes);
    } finally {
      for (const node of nodes) await node.remove();
    }
  },
});

test('a stuck saga in another database, a sequence, a subscription, and what a role sees of them', async ({
  alone,
  page,
}) => {
  const [node, observer] = await alone();
  await observer.passes('saga_stuck', 'sequence_near_end', 'subscription_failing');
  await node.admin.sql(
    'CREATE DATABASE shop; CREATE USER clerk; GRANT CREATE ON SCHEMA public TO clerk; GRANT CREATE ON DATABASE postgres TO clerk',
  );
  const shop = node.database('shop');
  await shop.sql(`${STUCK_SAGA} CREATE SEQUENCE down MINVALUE -100 INCREMENT -1 START -99; SELECT nextval('down')`);
  await observer.fails('saga_stuck', /saga 1 \(ship\) is stuck in shop: .*m4rker/);
  await observer.fails('sequence_near_end', /public.down is at -99 of -100 in shop/);
  await shop.sql(
    `CREATE TABLE narrow (id int); CREATE SEQUENCE wide OWNED BY narrow.id; SELECT setval('wide', 2147483000)`,
  );
  await observer.fails('sequence_near_end', /public.wide is at 2147483000 of 2147483647 in shop/);
  await shop.sql(`CREATE SUBSCRIPTION feed CONNECTION '${node.url('m4rker')}' PUBLICATION none WITH (connect = false);
    ALTER SUBSCRIPTION feed ENABLE`);
  await observer.fails('subscription_failing', /subscription feed fails in shop/);
  await observer.inspect('checks-problems');

  await page.getByRole('button', { name: 'Log out' }).click();
  const [clerk, own] = [await Observer.logIn(page, [node], 'clerk'), node.database('postgres', 'clerk')];
  await expect(clerk.health).toContainText(/unknown\s*Sagas, subscriptions and sequences could not be checked/);
  await expect(clerk.health).toContainText('Not all checks could run.');
  await clerk.inspect('checks-unknown');
  expect(await own.sql('TABLE pg_checks')).not.toMatch(/m4rker|shop/);
  const { code, topics } = await clerk.doctor();
  expect([code, topics.privileges.status, topics.sagas.status]).toEqual([0, 'warning', 'unknown']);
  await own.sql(STUCK_SAGA);
  await clerk.fails('saga_stuck', /is stuck in postgres/);

  await shop.sql(`SELECT saga_skip(1, 'over')`);
  await own.sql(`SELECT saga_skip(1, 'over')`);
  await clerk.passes('saga_stuck');
});

test('a slot lags, and is lost', async ({ alone }) => {
  const [{ admin }, observer] = await alone();
  const fill = `INSERT INTO filler SELECT string_agg(md5(random()::text), '') FROM generate_series(1, 20000) n GROUP BY n % 200`;
  await admin.sql(`SELECT pg_create_logical_replication_slot('neglected', 'wal2json'); CREATE TABLE filler (body text);
    ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'; SELECT pg_reload_conf(); ${fill}`);
  await observer.fails('slot_lags', /slot neglected retains \d+% of its limit/);
  await admin.sql(`${fill}; ${fill}`);
  await observer.fails('slot_lost', /slot neglected has lost its changes/);
  await admin.sql(`SELECT pg_drop_replication_slot('neglected')`);
  await observer.passes('slot_lags', 'slot_lost');
});

test('the fallback of an import is not connected', async ({ alone }) => {
  const [{ admin }, observer] = await alone();
  const slot = 'phantomdb_import_1_fallback';
  await admin.sql(`SELECT pg_create_logical_replication_slot('${slot}', 'pgoutput')`);
  await observer.fails('fallback_stopped', /the fallback of slot \w+ is not connected/);
  await admin.sql(`SELECT pg_drop_replication_slot('${slot}')`);
  await observer.passes('fallback_stopped');
});

test('backups are missing, paused, overdue and failing', async ({ alone }) => {
  const [node, observer] = await alone();
  const { admin, directory } = node;
  await observer.fails('no_backup_schedule', /no backup schedule is active/);
  await admin.sql(`CREATE BACKUP SCHEDULE often TO '${directory}/often' WITH (every = '1 second', archive = off)`);
  await observer.passes('no_backup_schedule', 'backup_never_taken', 'backup_paused', 'backup_failing');
  await admin.sql('SELECT pg_pause_job(jobid) FROM pg_backup_schedules');
  await observer.fails('backup_paused', /the backup schedule often is paused/);
  await observer.fails('backup_overdue', /often took its last backup \d+ s ago/);

  // A backup of one database makes the location. Then a file stands in the place of the directory that a backup needs.
  await admin.sql(`BACKUP DATABASE postgres TO '${directory}/blocked'`);
  for (const name of ['backups', 'manifests']) rmSync(`${directory}/blocked/${name}`, { recursive: true });
  writeFileSync(`${directory}/blocked/backups`, '');
  await admin.sql(`CREATE BACKUP SCHEDULE blocked TO '${directory}/blocked' WITH (archive = off)`);
  await observer.fails('backup_failing', /the backup schedule blocked fails: /);
  await observer.fails('backup_never_taken', /blocked has no backup yet/);
  await admin.sql('CREATE USER clerk');
  expect(await node.database('postgres', 'clerk').sql('TABLE pg_checks')).not.toContain(directory);
});

test('an archive lags', async ({ alone }) => {
  const [{ admin, directory }, observer] = await alone();
  await admin.sql(`CREATE BACKUP SCHEDULE hourly TO '${directory}/hourly'`);
  await observer.passes('backup_never_taken', 'archive_lags');
  renameSync(`${directory}/hourly`, `${directory}/moved`);
  writeFileSync(`${directory}/hourly`, '');
  await admin.sql('CREATE TABLE unarchived ()');
  await observer.fails('archive_lags', /hourly has not archived the commits of the last/, 150_000);
});

test('a disk is slow, and then full', async ({ alone }) => {
  const [node, observer] = await alone();
  await node.admin.sql('CREATE TABLE marks (id int)');
  await observer.passes('writes_refused');
  await expect(async () => {
    node.setDisk('hangs', true);
    await Promise.all([
      node.admin.sql('INSERT INTO marks VALUES (1)'),
      sleep(1500).then(() => node.setDisk('hangs', false)),
    ]);
    expect([await observer.metric('slow_disk'), await observer.metric('slow_commits')]).toEqual([1, 1]);
  }).toPass({ intervals: [0] });
  await observer.fails('slow_disk', /fsyncs of node 1 took more than 100 ms/);
  await observer.fails('slow_commits', /commits of node 1 took more than 500 ms/);

  node.setDisk('full', true);
  await observer.fails('disk_almost_full', /node 1 has 0% of its disk left/);
  await observer.fails('disk_low', /node 1 has 0 MiB free/);
  const insert = 'INSERT INTO marks SELECT generate_series(1, 10000)';
  await expect.poll(() => node.admin.sql(insert).catch(String)).toMatch(/disk|space/);
  await observer.fails('writes_refused', /the log of node 1 has lately rejected/);
});

test('hours pass with open transactions, while the disk fills', async ({ alone }) => {
  const [node, observer] = await alone(['--gc-ttl=1d']);
  const { admin } = node;
  await admin.sql(`CREATE TABLE marks (id int); CREATE TABLE locked (); ${'INSERT INTO marks VALUES (1);'.repeat(101)}
    BEGIN; LOCK locked; PREPARE TRANSACTION 'forgotten'`);
  admin.keepOpen('waiter', 'BEGIN; LOCK locked');
  await expect.poll(() => admin.sql('SELECT count(*) FROM pg_locks WHERE NOT granted')).toBe('1');
  await observer.passes('long_transaction', 'old_prepared_transaction', 'garbage_held_back', 'disk_fills_up');
  node.setClock(2 * 3600);
  await observer.fails('long_transaction', /session \d+ has been in a transaction for 2 h/);
  await observer.fails('lock_wait', /session \d+ waits for a prepared transaction/);
  await observer.fails('old_prepared_transaction', /the transaction 'forgotten' has been prepared for 2 h/);
  await observer.fails('garbage_held_back', /old row versions have not been released/);
  expect((await observer.doctor()).topics.clocks.findings).toEqual([
    expect.stringMatching(/the time of the server is 7\d+ s off/),
  ]);
  node.setDisk('low', true);
  await observer.fails('disk_fills_up', /the disk of node 1 is full within a day/);
});

test('a process is short of connections, files and memory, has errors, and loses its log', async ({ alone, page }) => {
  const [node, observer] = await alone(['--max-connections=20', '--memory=128MiB'], '/dev/full');
  const { admin } = node;
  await observer.passes('internal_errors', 'connections_near_limit', 'files_near_limit', 'memory_above_budget');
  await expect(admin.sql('DO $$ BEGIN RAISE data_corrupted; END $$')).rejects.toThrow();
  await observer.fails('internal_errors', /node 1 have lately got the error XX001/);
  await observer.fails('log_lines_dropped', /node 1 has lately dropped \d+ lines/);

  for (let session = 0; session < 16; session++) admin.keepOpen('idler', 'SELECT');
  await observer.fails('connections_near_limit', /\d+ of 20 connections are in use/);
  admin.close();

  // A library leaks memory and file descriptors.
  await node.kill();
  node.preload(
    'leak',
    `#include <sys/mman.h>
    #include <sys/resource.h>
    #include <unistd.h>
    __attribute__((constructor)) static void leak(void) {
      mmap(nullptr, 416 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
      setrlimit(RLIMIT_NOFILE, &(struct rlimit){2000, 2000});
      for (int file = 0; file < 1800; file++) dup(0);
    }`,
  );
  await node.start();
  await page.reload();
  await Observer.logIn(page, [node]);
  await observer.fails('memory_above_budget', /node 1 holds \d+ MiB, though --memory is 128 MiB/);
  await observer.fails('files_near_limit', /node 1 has \d+ of 2000 file descriptors open/);
});

test('a node has a wrong clock, lags, and is lost with a range', async ({ three, page }) => {
  const [{ admin }, , third] = three;
  const observer = await Observer.logIn(page, three);
  await observer.passes('node_down', 'single_point_of_failure', 'failure_tolerance_reduced', 'clock_wrong');
  third.setClock(60);
  await observer.fails('clock_wrong', /the clock of node 3 is off by \d+ ms/);
  third.setClock(0);

  third.setDisk('hangs', true);
  await admin.sql('CREATE TABLE unsynced ()');
  await observer.fails('replication_lags', /node 3 is catching up/);
  await observer.fails('failure_tolerance_reduced', /0 more nodes may fail, instead of 1/);
  await observer.fails('single_point_of_failure', /one more failure would stop statements/);
  third.setDisk('hangs', false);
  await observer.passes('replication_lags', 'failure_tolerance_reduced', 'single_point_of_failure');

  await admin.sql(`CREATE TABLESPACE on_mars WITH (regions = 'mars', strict = off); CREATE TABLE rovers () TABLESPACE on_mars;
    CREATE TABLESPACE in_c WITH (regions = 'c', replicas = 1); CREATE DATABASE remote TABLESPACE in_c`);
  await three[0].database('remote').sql(STUCK_SAGA);
  await observer.fails('placement_unmet', /rows may be outside their regions/);
  await observer.passes('range_moving', 'range_unavailable', 'range_under_replicated');

  await third.kill();
  await observer.fails('node_down', /node 3 does not respond/);
  await observer.fails('range_under_replicated', /range \d+ is under-replicated/);
  await observer.fails('range_unavailable', /range \d+ is unavailable/);
  // The range has a worse state now, and its rows are still in the wrong place.
  await observer.fails('placement_unmet', /region mars/);
  await expect.poll(() => observer.metric('saga_stuck', 'unknown')).toBe(1);
  const { topics } = await observer.doctor();
  expect([topics.sagas.status, topics.disks.status]).toEqual(['unknown', 'unknown']);
  await expect(observer.health).toContainText(/unknown\s*Sagas could not be checked/);
  await expect(observer.health).toContainText('Node 3 did not answer.');
  await observer.inspect('checks-outage');
});

test('the leader keeps changing', async ({ three, page }) => {
  const [{ admin }] = three;
  const ask = (sql: string): Promise<string> => admin.sql(sql).catch(String);
  const leader = `SELECT id FROM pg_nodes WHERE role = 'leader'`;
  for (let change = 0; change < 6; change++) {
    const old = await admin.sql(leader);
    await ask(`SELECT pg_drain_node(${old})`);
    const other = three[old === '1' ? 1 : 0].admin;
    await expect.poll(() => other.sql(leader).catch(String)).toMatch(new RegExp(`^[^${old}]$`));
    await other.sql(`SELECT pg_recommission_node(${old})`);
    await expect.poll(() => ask(`SELECT count(*) FROM pg_nodes WHERE can_stop AND state = 'active'`)).toBe('3');
  }
  const observer = await Observer.logIn(page, three);
  await observer.fails('leader_changes', /has seen \d+ changes of the leader/);
});

test('each check with an alert has a test here', SHORT, () => {
  const read = (path: string): string => readFileSync(`${import.meta.dirname}/${path}`, 'utf8');
  const checks = [...read('../../packaging/monitoring/alerts.yaml').matchAll(/check=\\"(\w+)/g)].map(
    ([, name]) => name,
  );
  expect(checks.length).toBeGreaterThan(0);
  expect(checks.filter((name) => !read('checks.spec.ts').includes(`.fails('${name}'`))).toEqual([]);
});
