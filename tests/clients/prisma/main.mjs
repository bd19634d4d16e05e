// Prisma: migrations there and back, `contract infer`, and what the client does with the rows.
// It runs in a copy of this directory: like a developer it edits the contract, and Prisma writes migrations.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { all } from '@prisma/orm-postgres/orm-client';
import postgres, { BigNumber, IsolationLevel } from '@prisma/orm-postgres/runtime';
import { contractFromJson } from '@prisma/orm-postgres/static';
import { url } from './prisma.config.ts';

/** What Prisma's command line prints; it sends no telemetry, and does not look for a newer version of itself. */
function prisma(...args) {
  const env = { ...process.env, DO_NOT_TRACK: '1', NO_UPDATE_NOTIFIER: '1' };
  return execFileSync('node_modules/.bin/prisma', args, { env, encoding: 'utf8', stdio: 'pipe', timeout: 120_000 });
}

/** Lets Prisma find, write and apply the migration that leads to `contract`. It drops only the models in `deleted`. */
function migrate(name, contract, deleted = []) {
  writeFileSync('contract.prisma', contract);
  prisma('contract', 'emit');
  prisma('migration', 'plan', '--name', name, ...deleted.flatMap((model) => ['--delete', model]));
  // Without the option, Prisma in CI does not record where the next plan starts.
  prisma('db', 'migrate', '--advance-ref', 'db');
}

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));
/** A client for the contract that was emitted last. */
const connect = () => postgres({ contract: contractFromJson(readJson('contract.json')), url });

/** Relations, JSON, arrays and aggregates. */
async function useRelations(db) {
  const { Customer, Order, Product } = db.orm.public;
  await Product.createAll([{ code: 'cup', stock: 3n }, { code: 'pot' }, { code: 'cup' }], { onConflict: 'skip' });
  const gift = {
    labels: ['gift', 'fragile'],
    total: new BigNumber('34.99'),
    products: (products) => products.connect([{ code: 'cup' }, { code: 'pot' }]),
  };
  const settings = { news: true, langs: ['en', 'pl'] };
  await Customer.create({
    email: 'ann@example.org',
    name: 'Ann',
    settings,
    orders: (orders) => orders.create([gift, { total: new BigNumber(5) }]),
  });
  const gifts = (orders) => orders
    .where((order, { fns }) => fns.raw`${order.labels} && ARRAY[${'gift'}, ${'heavy'}]`.returns('pg/bool@1'))
    .include('products', (products) => products.orderBy((product) => product.code.asc()));
  const ann = await Customer
    .where((customer) => customer.name.ilike('an%'))
    .where((customer, { fns }) => fns.raw`${customer.settings} -> 'langs' @> ${'["pl"]'}::jsonb`.returns('pg/bool@1'))
    .where((customer) => customer.orders.some((order) => order.products.some({ code: 'pot' })))
    .include('orders', (orders) => orders.combine({ count: orders.count(), gifts: gifts(orders) }))
    .first();
  assert.deepEqual([ann.settings, ann.orders.count, ann.orders.gifts.length], [settings, 2, 1]);
  const [{ id, products }] = ann.orders.gifts;
  assert.deepEqual(products, [{ code: 'cup', stock: 3n }, { code: 'pot', stock: 0n }]);
  const paid = await Order.where({ id }).updateFirst((order, { fns }) => ({
    status: 'paid',
    labels: fns.raw`array_append(${order.labels}, ${'sent'})`.returns({ codecId: 'pg/text@1', many: { elementNullable: false } }),
  }));
  assert.deepEqual(paid.labels, ['gift', 'fragile', 'sent']);
  const sums = await Order.groupBy('status').orderBy((order) => order.status.asc()).aggregate((rows) => ({ total: rows.sum('total') }));
  assert.deepEqual(sums.map((row) => `${row.status} ${row.total}`), ['open 5', 'paid 34.99']);
}

/** Upserts, transactions and constraints. */
async function useTransactions(db) {
  const { Order, Product } = db.orm.public;
  const bob = { email: 'bob@example.org' };
  const upsert = (tx) => tx.orm.public.Customer.upsert({ conflictOn: ['email'], create: { ...bob, name: 'Bob' }, update: { name: 'Rob' } });
  const twice = async (tx) => [await upsert(tx), await upsert(tx)];
  const [made, changed] = await db.transaction(twice, { isolationLevel: IsolationLevel.Serializable });
  assert.deepEqual([made.name, changed.name, changed.id], ['Bob', 'Rob', made.id]);
  const failed = db.transaction(async (tx) => {
    await tx.orm.public.Product.where(all()).updateAll((product, { fns }) => ({ stock: fns.add(product.stock, 10n) }));
    await tx.orm.public.Customer.create({ ...bob, name: 'Second Bob' });
  });
  await assert.rejects(failed, { sqlState: '23505' });
  assert.deepEqual(await Product.where((product) => product.stock.gte(10n)).all(), []);
  await assert.rejects(Order.create({ customerId: 0, total: new BigNumber(1) }), { sqlState: '23503' });
}

const first = readFileSync('contract.prisma', 'utf8');
const second = first.replace('  paid = "paid"\n', '$&  sent = "sent"\n').replace('model Product {\n', '$&  remark String? @default("none")\n');
const empty = first.slice(0, first.indexOf('model '));
/** The lines of a contract's models, whatever their order and their blanks. */
const lines = (contract) => contract.slice(contract.indexOf('model ')).split('\n')
  .map((line) => line.trim().replaceAll(/ +/g, ' ')).filter((line) => line && line !== '}').sort();
/** The database knows a many-to-many relation only as its join table. */
const MANY_TO_MANY = /^ {2}(products {6}Product|orders {8}Order)\[\]$/gm;

for (const path of ['migrations', 'inferred.prisma']) rmSync(path, { recursive: true, force: true });
migrate('tables', first);
{
  await using db = connect();
  await useRelations(db);
  await useTransactions(db);
}

migrate('remark', second);
prisma('db', 'verify', '--strict');
prisma('contract', 'infer', '--output', 'inferred.prisma');
assert.deepEqual(lines(readFileSync('inferred.prisma', 'utf8')), lines(second.replaceAll(MANY_TO_MANY, '')));
{
  await using db = connect();
  const remarks = db.raw.sql`SELECT remark FROM "Product" WHERE code = ${'cup'}`.returnsRow({ remark: 'pg/text@1' });
  assert.deepEqual(await db.query(remarks.build()), [{ remark: 'none' }]);
  await db.transaction(async (tx) => {
    await tx.orm.public.Customer.where(all()).deleteAndCount();
    await tx.orm.public.Product.where(all()).deleteAndCount();
  });
  assert.deepEqual(await db.orm.public.Order.aggregate((rows) => ({ count: rows.count() })), { count: 0 });
}

migrate('back', empty, ['Customer', 'Order', 'OrderProduct', 'Product']);
await using db = connect();
const left = db.raw.sql`SELECT tablename FROM pg_tables WHERE schemaname = 'public'`.returnsRow({ tablename: 'pg/text@1' });
assert.deepEqual(await db.query(left.build()), []);
console.log(`Prisma ${readJson('node_modules/prisma/package.json').version}: migrations there and back, contract infer gives the contract`);
