// Connects Prisma to the server in libpq's environment variables.
import { defineConfig } from '@prisma/orm-postgres/config';
import { definePrismaConfig } from 'prisma/config';

const { PGDATABASE = 'postgres', PGHOST, PGPORT, PGSSLROOTCERT, PGUSER } = process.env;
const tls = PGSSLROOTCERT ? `?sslmode=verify-full&sslrootcert=${encodeURIComponent(PGSSLROOTCERT)}` : '';
export const url = `postgresql://${PGUSER}@${PGHOST}:${PGPORT}/${PGDATABASE}${tls}`;

export default definePrismaConfig({
  orm: defineConfig({ contract: 'contract.prisma', db: { connection: url } }),
  skills: { check: false },
});
