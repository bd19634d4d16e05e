// Sequelize with Umzug: migrations there and back, and what it does with the rows of their tables.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { DataTypes, Op, Sequelize, UniqueConstraintError } from 'sequelize';
import { SequelizeStorage, Umzug } from 'umzug';

const { PGDATABASE = 'postgres', PGHOST, PGPASSWORD, PGPORT, PGSSLROOTCERT, PGUSER } = process.env;
const ssl = PGSSLROOTCERT && { ca: readFileSync(PGSSLROOTCERT, 'utf8') };
delete process.env.PGSSLMODE; // node-postgres reads it and would drop the certificate given here
const sequelize = new Sequelize(PGDATABASE, PGUSER, PGPASSWORD, {
  dialect: 'postgres',
  host: PGHOST,
  port: PGPORT,
  logging: false,
  dialectOptions: { ssl },
});

const Customer = sequelize.define('customer', {
  email: { type: DataTypes.STRING(120), allowNull: false, unique: true },
  name: { type: DataTypes.STRING(80), allowNull: false },
  settings: { type: DataTypes.JSONB, allowNull: false, defaultValue: {} },
});
const Order = sequelize.define('order', {
  status: { type: DataTypes.ENUM('open', 'paid'), allowNull: false, defaultValue: 'open' },
  labels: { type: DataTypes.ARRAY(DataTypes.TEXT), allowNull: false, defaultValue: [] },
  total: { type: DataTypes.DECIMAL(10, 2), allowNull: false },
});
Customer.hasMany(Order, { onDelete: 'CASCADE', foreignKey: { allowNull: false } });
Order.belongsTo(Customer);

/** @type {import('umzug').InputMigrations<import('sequelize').QueryInterface>} */
const migrations = [
  {
    name: '1-tables',
    up: async ({ context }) => {
      const id = { type: DataTypes.INTEGER, primaryKey: true, autoIncrement: true };
      const times = { createdAt: DataTypes.DATE, updatedAt: DataTypes.DATE };
      const { email, name, settings } = Customer.getAttributes();
      await context.createTable('customers', { id, email, name, settings, ...times });
      const { status, labels, total, customerId } = Order.getAttributes();
      await context.createTable('orders', { id, status, labels, total, customerId, ...times });
      await context.addIndex('orders', ['customerId', 'status']);
    },
    down: async ({ context }) => {
      await context.dropTable('orders', {});
      await context.dropTable('customers', {});
    },
  },
  {
    name: '2-remark',
    up: ({ context }) => context.addColumn('orders', 'remark', { type: DataTypes.TEXT, defaultValue: 'none' }),
    down: ({ context }) => context.removeColumn('orders', 'remark'),
  },
];
const umzug = new Umzug({
  migrations,
  context: sequelize.getQueryInterface(),
  storage: new SequelizeStorage({ sequelize }),
  logger: undefined,
});

/** Relations, JSON, arrays, upserts, transactions and constraints. */
async function useModels() {
  const ann = await Customer.create(
    {
      email: 'ann@example.org',
      name: 'Ann',
      settings: { news: true, langs: ['en', 'pl'] },
      orders: [{ labels: ['gift', 'fragile'], total: '34.99' }, { total: 5 }],
    },
    { include: Order },
  );
  await Customer.bulkCreate([{ email: 'bob@example.org', name: 'Bob' }, { email: 'cid@example.org', name: 'Cid' }]);
  const failed = sequelize.transaction(async (transaction) => {
    await ann.update({ name: 'Anna' }, { transaction });
    await Customer.create({ email: 'bob@example.org', name: 'Second Bob' }, { transaction });
  });
  await assert.rejects(failed, UniqueConstraintError);

  const found = await Customer.findOne({
    where: { settings: { [Op.contains]: { langs: ['pl'] } }, 'settings.news': true },
    include: { model: Order, where: { labels: { [Op.overlap]: ['gift', 'heavy'] } } },
  });
  assert.equal(found.name, 'Ann');
  assert.deepEqual(found.orders.map((order) => [order.total, order.labels]), [['34.99', ['gift', 'fragile']]]);
  const total = sequelize.fn('sum', sequelize.col('total'));
  const sums = await Order.findAll({ attributes: ['status', [total, 'total']], group: 'status', raw: true });
  assert.deepEqual(sums, [{ status: 'open', total: '39.99' }]);

  const [upserted] = await Customer.upsert({ email: 'bob@example.org', name: 'Rob' }, { conflictFields: ['email'] });
  assert.equal(upserted.name, 'Rob');
  const [cid, created] = await Customer.findOrCreate({ where: { email: 'cid@example.org' }, defaults: { name: 'Sid' } });
  assert.deepEqual([cid.name, created], ['Cid', false]);
  const [dot, isNew] = await Customer.findOrCreate({ where: { email: 'dot@example.org' }, defaults: { name: 'Dot' } });
  assert.deepEqual([dot.name, isNew], ['Dot', true]);
  await ann.destroy();
  assert.equal(await Order.count(), 0);
}

await umzug.up({ to: '1-tables' });
await useModels();
await umzug.up();
const queries = sequelize.getQueryInterface();
const { remark, status } = await queries.describeTable('orders');
assert.deepEqual([remark.type, remark.defaultValue, status.special], ['TEXT', 'none', ['open', 'paid']]);
const [byStatus] = (await queries.showIndex('orders')).filter((index) => !index.primary);
assert.deepEqual(byStatus.fields.map((field) => field.attribute), ['customerId', 'status']);
await umzug.down({ to: 0 });
await queries.dropTable('SequelizeMeta', {});
assert.deepEqual(await queries.showAllTables(), []);
await sequelize.close();
console.log('Sequelize: two migrations there and back');
