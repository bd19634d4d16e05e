// PostGraphile: a GraphQL API derived from the system catalogs.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { once } from 'node:events';
import pg from 'pg';
import { postgraphile } from 'postgraphile';
import { makePgService } from 'postgraphile/adaptors/pg';
import { grafserv } from 'postgraphile/grafserv/node';
import { PostGraphileAmberPreset } from 'postgraphile/presets/amber';
import { makeV4Preset } from 'postgraphile/presets/v4';

const pool = new pg.Pool();
await pool.query(`
  CREATE TYPE genre AS ENUM ('poem', 'novel');
  CREATE TABLE author (id serial PRIMARY KEY, name text NOT NULL UNIQUE);
  CREATE TABLE book (id serial PRIMARY KEY, author_id int REFERENCES author, title text, genre genre, tags text[]);
  CREATE FUNCTION author_initial(a author) RETURNS text STABLE LANGUAGE sql AS 'SELECT left(a.name, 1)';
  CREATE FUNCTION search(word text) RETURNS SETOF book STABLE LANGUAGE sql AS 'SELECT * FROM book WHERE title ~* word'`);

// The V4 preset also offers relations and orders on columns that have no index.
const api = postgraphile({
  extends: [PostGraphileAmberPreset, makeV4Preset({ ignoreRBAC: false })],
  pgServices: [makePgService({ pool, schemas: ['public'] })],
});
const server = createServer();
await api.createServ(grafserv).addTo(server);
await once(server.listen(0, '127.0.0.1'), 'listening');
async function graphql(query) {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ query }) };
  const { data, errors } = await (await fetch(`http://127.0.0.1:${server.address().port}/graphql`, request)).json();
  assert.equal(errors, undefined);
  return data;
}

await graphql(`mutation {
  createAuthor(input: { author: { name: "Ann" } }) { author { id } }
  a: createBook(input: { book: { authorId: 1, title: "Rain", genre: POEM, tags: ["wet"] } }) { book { id } }
  b: createBook(input: { book: { authorId: 1, title: "Snow" } }) { book { id } }
  updateBookById(input: { id: 2, bookPatch: { genre: NOVEL } }) { book { id } } }`);

const { author } = await graphql(`{ author: authorByName(name: "Ann") {
  initial books: booksByAuthorId(first: 1, orderBy: TITLE_DESC) { totalCount pageInfo { hasNextPage } nodes { genre } } } }`);
assert.deepEqual(author, { initial: 'A', books: { totalCount: 2, pageInfo: { hasNextPage: true }, nodes: [{ genre: 'NOVEL' }] } });
assert.deepEqual((await graphql('{ search(word: "rain") { nodes { tags } } }')).search.nodes, [{ tags: ['wet'] }]);

await graphql('mutation { deleteBookById(input: { id: 1 }) { book { title } } }');
assert.equal((await graphql('{ allBooks { totalCount } }')).allBooks.totalCount, 1);
server.close();
await api.release();
await pool.end();
