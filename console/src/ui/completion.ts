// Completes the names of tables and columns. The editor is slow with thousands, so it gets only those that fit the text.

import type { CompletionSource } from '@codemirror/autocomplete';
import { schemaCompletionSource, type SQLDialect } from '@codemirror/lang-sql';
import { attributes, relations } from '../api/catalog';

const MAX_OFFERED = 100;

export async function loadCompletion(dialect: SQLDialect): Promise<CompletionSource> {
  const [all, columns] = await Promise.all([relations(), attributes()]);
  const byRelation = Object.groupBy(columns, (column) => column.relation);
  const schemas = [...new Set(all.map(({ schema }) => schema))];
  return async (context) => {
    const word = context.matchBefore(/[\p{L}\d_]*/u)?.text.toLowerCase() ?? '';
    const written = new Set(
      context.state
        .sliceDoc()
        .match(/[\p{L}\d_]+|"[^"]+"/gu)
        ?.map(unquoted),
    );
    const ofWritten = all.filter(({ schema }) => written.has(schema) && schema !== 'public');
    const offered = [ofWritten, all.filter(({ schema }) => schema === 'public')].flatMap((some) => [
      ...some.filter(({ name }) => name.toLowerCase().startsWith(word)).slice(0, MAX_OFFERED),
      ...some.filter(({ name }) => name.toLowerCase().includes(word)).slice(0, MAX_OFFERED),
    ]);
    const chosen = Object.groupBy([...offered, ...all.filter(({ name }) => written.has(name))], (it) => it.schema);
    const tables = (schema: string): Record<string, string[]> =>
      Object.fromEntries(
        (chosen[schema] ?? []).map(({ oid, name }) => [name, byRelation[oid]?.map((it) => it.name) ?? []]),
      );
    const schema = Object.fromEntries(schemas.map((name) => [name, tables(name)]));
    const result = await schemaCompletionSource({ dialect, schema, defaultSchema: 'public' })(context);
    // The next letter chooses other tables.
    return result && { ...result, validFor: undefined };
  };
}

function unquoted(word: string): string {
  return word.startsWith('"') ? word.slice(1, -1) : word.toLowerCase();
}
