// Chooses the point in time of a restore, and its table.

import { tokens } from '../../sql/split';

/** Times are milliseconds since 1970. */
export interface Backup extends Record<'id' | 'kind' | 'bytes' | 'database', string> {
  time: number;
  /** With the archive, every time up to this one can be restored. */
  until?: number;
}

/** With neither field, it is the newest state. */
export interface RestorePoint {
  backup?: string;
  time?: number;
}

/** A statement that has dropped or emptied a table. */
export interface Loss extends Record<'statement' | 'role', string> {
  time: number;
}

/** The log has a time just after the commit. */
const LOG_DELAY_MS = 1000;

/** Returns the latest restorable point that is not after `time`. */
export function pointAt(backups: Backup[], time: number): RestorePoint | undefined {
  const last = backups.findLast((it) => it.time <= time);
  const reached = Math.min(time, last?.until ?? 0);
  return last && (reached > last.time ? { time: reached } : { backup: last.id, time: last.time });
}

/**
 * Returns the tables that the statement names. The log has neither the search path nor the tables of a schema, so a part that the
 * statement leaves out is empty.
 */
export function tablesOf({ statement }: Loss): Record<'schema' | 'name', string>[] {
  const isOfSchemas = /^drop\s+schema\s/i.test(statement);
  const words = statement.replace(/^drop\s+schema\s/i, '').replace(/^(?:(?:drop|truncate|table|if\s+exists)\s+)*/i, '');
  const names: string[][] = [[]];
  let last = { text: ',', to: 0 };
  for (const { from, to } of tokens(words)) {
    const [text, parts] = [words.slice(from, to), names[names.length - 1]];
    if (text === ',') names.push([]);
    else if (last.text === ',' && /^only$/i.test(text)) continue;
    else if (last.text === ',' || last.text === '.') parts.push(text);
    // A doubled quote ends one token, and begins the next.
    else if (last.to === from && text.startsWith('"')) parts[parts.length - 1] += text;
    last = { text, to };
  }
  return names.map((parts) => {
    const [name = '', schema = ''] = parts.map(unquoted).reverse();
    return isOfSchemas ? { schema: name, name: '' } : { schema, name };
  });
}

function unquoted(word: string): string {
  return word.startsWith('"')
    ? word.slice(1, -1).replaceAll('""', '"')
    : word.replace(/[A-Z]/g, (it) => it.toLowerCase());
}

/** The archive goes on after the listing of its location. */
export function extended(backups: Backup[], archivedUntil: number): Backup[] {
  const last = backups.findLast(({ database }) => !database);
  return backups.map((it) =>
    it === last && archivedUntil > (it.until ?? it.time) ? { ...it, until: archivedUntil } : it,
  );
}

/** A running archive reaches further than its listing says, because a restore waits for it. */
export function pointBefore({ time }: Loss, backups: Backup[], isArchiving: boolean): RestorePoint | undefined {
  const reaching = backups.map((it) => (isArchiving && it === backups.at(-1) ? { ...it, until: Infinity } : it));
  return pointAt(reaching, Math.max(time - LOG_DELAY_MS, backups.findLast((it) => it.time < time)?.time ?? 0));
}
