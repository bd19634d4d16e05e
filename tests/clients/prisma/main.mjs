// Prisma: `migrate dev` there and back, `db pull`, and what the generated client does with the rows.
// It runs in a copy of this directory: like a developer it edits the schema, and Prisma writes migrations.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { adapter } from './adapter.mjs';

/** What Prisma's command line prints; it does not look for a newer version of itself. */
function prisma(...args) {
  const env = { ...process.env, CHECKPOINT_DISABLE: '1' };
  return execFileSync('node_modules/.bin/prisma', args, { env, encoding: 'utf8', stdio: 'pipe', timeout: 120_000 });
}

/** Lets Prisma find, write and apply the migration that leads to `schema`. */
function migrate(name, schema) {
  writeFileSync('edited.prisma', schema);
  return prisma('migrate', 'dev', '--schema', 'edited.prisma', '--name', name, '--skip-generate');
}

/** Relations, JSON, arrays and aggregates. */
async function useRelations(db) {
  await db.product.createMany({ data: [{ code: 'cup', stock: 3 }, { code: 'pot' }, { code: 'cup' }], skipDuplicates: true });
  const gift = { labels: ['gift', 'fragile'], total: '34.99', products: { connect: [{ code: 'cup' }, { code: 'pot' }] } };
  const settings = { news: true, langs: ['en', 'pl'] };
  await db.customer.create({
    data: { email: 'ann@example.org', name: 'Ann', settings, orders: { create: [gift, { total: 5 }] } },
  });
  const ann = await db.customer.findFirstOrThrow({
    where: {
      name: { startsWith: 'an', mode: 'insensitive' },
      settings: { path: ['langs'], array_contains: ['pl'] },
      orders: { some: { products: { some: { code: 'pot' } } } },
    },
    include: {
      _count: true,
      orders: { where: { labels: { hasSome: ['gift', 'heavy'] } }, include: { products: { orderBy: { code: 'asc' } } } },
    },
  });
  assert.deepEqual([ann.settings, ann._count.orders, ann.orders.length], [settings, 2, 1]);
  const [{ id, products }] = ann.orders;
  assert.deepEqual(products, [{ code: 'cup', stock: 3n }, { code: 'pot', stock: 0n }]);
  const paid = await db.order.update({ where: { id }, data: { status: 'paid', labels: { push: 'sent' } } });
  assert.deepEqual(paid.labels, ['gift', 'fragile', 'sent']);
  const sums = await db.order.groupBy({ by: 'status', _sum: { total: true }, orderBy: { status: 'asc' } });
  assert.deepEqual(sums.map((row) => `${row.status} ${row._sum.total}`), ['open 5', 'paid 34.99']);
}

/** Upserts, transactions and constraints. */
async function useTransactions(db) {
  const bob = { email: 'bob@example.org' };
  const upsert = () => db.customer.upsert({ where: bob, create: { ...bob, name: 'Bob' }, update: { name: 'Rob' } });
  const [made, changed] = await db.$transaction([upsert(), upsert()], { isolationLevel: 'Serializable' });
  assert.deepEqual([made.name, changed.name, changed.id], ['Bob', 'Rob', made.id]);
  const failed = db.$transaction(async (tx) => {
    await tx.product.updateMany({ data: { stock: { increment: 10 } } });
    await tx.customer.create({ data: { ...bob, name: 'Second Bob' } });
  });
  await assert.rejects(failed, { code: 'P2002' });
  assert.equal(await db.product.count({ where: { stock: { gte: 10 } } }), 0);
  await assert.rejects(db.order.create({ data: { customerId: 0, total: 1 } }), { code: 'P2003' });
}

const first = readFileSync('schema.prisma', 'utf8');
const second = first.replace('  paid\n', '$&  sent\n').replace('  orders Order[]', '  remark String? @default("none")\n$&');
const empty = first.slice(0, first.indexOf('model '));
/** The lines of a schema's models, whatever their order and their blanks. */
const lines = (schema) => schema.slice(schema.indexOf('model ')).replaceAll(/ +/g, ' ').split('\n').filter(Boolean).sort();

rmSync('migrations', { recursive: true, force: true });
migrate('tables', first);
prisma('generate');
const { Prisma, PrismaClient } = await import('@prisma/client');
const db = new PrismaClient({ adapter });
await useRelations(db);
await useTransactions(db);

migrate('remark', second);
assert.deepEqual(await db.$queryRaw`SELECT remark FROM "Product" WHERE code = ${'cup'}`, [{ remark: 'none' }]);
assert.match(migrate('nothing', second), /Already in sync/);
assert.deepEqual(lines(prisma('db', 'pull', '--print')), lines(second));

await db.$transaction([db.customer.deleteMany(), db.product.deleteMany()]);
assert.equal(await db.order.count(), 0);
migrate('back', empty);
const left = await db.$queryRaw`SELECT tablename FROM pg_tables WHERE schemaname = 'public'`;
assert.deepEqual(left, [{ tablename: '_prisma_migrations' }]);
await db.$disconnect();
console.log(`Prisma ${Prisma.prismaVersion.client}: migrate dev there and back, db pull gives the schema`);
