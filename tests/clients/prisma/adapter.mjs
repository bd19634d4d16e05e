// Prisma's adapter for node-postgres, connected to the server in libpq's environment variables.
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { PrismaPg } from '@prisma/adapter-pg';
import pg from 'pg';

const [CHAR, NAME, TEXT, NAME_ARRAY, TEXT_ARRAY] = [18, 19, 25, 1003, 1009];
const AS_TEXT = { [CHAR]: TEXT, [NAME]: TEXT, [NAME_ARRAY]: TEXT_ARRAY };

/** The adapter rejects the catalog's types that Prisma's own migrations read, from PostgreSQL too: call them text. */
class Client extends pg.Client {
  constructor(config) {
    super(config);
    this.connection.on('rowDescription', ({ fields }) => {
      for (const field of fields) field.dataTypeID = AS_TEXT[field.dataTypeID] ?? field.dataTypeID;
    });
  }
}

const { PGDATABASE, PGHOST, PGSSLROOTCERT } = process.env;
const ssl = PGSSLROOTCERT && { ca: readFileSync(PGSSLROOTCERT, 'utf8'), host: PGHOST };
const config = { Client, ssl, allowExitOnIdle: true };

/** The adapter drops its shadow database before it has left it, which PostgreSQL rejects too. */
class Adapter extends PrismaPg {
  /** Makes and drops the database by the statements of Prisma's native engine. */
  async connectToShadowDb() {
    const database = `${PGDATABASE}_shadow_${randomUUID()}`;
    const owner = await this.connect();
    await owner.executeScript(`CREATE DATABASE "${database}"`);
    const shadow = await new PrismaPg({ ...config, database }).connect();
    shadow.dispose = async () => {
      await owner.executeScript(`DROP DATABASE IF EXISTS "${database}" WITH (FORCE)`);
      await owner.dispose();
    };
    return shadow;
  }
}

export const adapter = new Adapter(config);
