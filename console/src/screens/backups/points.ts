// Chooses the point in time of a restore.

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
const NAME = String.raw`((?:"[^"]*")+|[^\s.,;"]+)`;
const FIRST_TABLE = new RegExp(
  String.raw`^(?:drop|truncate)\s+(?:table\s+)?(?:if\s+exists\s+|only\s+)?(?:${NAME}\.)*${NAME}`,
  'i',
);

export function utc(time: number): string {
  return new Date(time).toISOString().replace('T', ' ').replace('Z', '+00');
}

/** Returns the latest restorable point that is not after `time`. */
export function pointAt(backups: Backup[], time: number): RestorePoint | undefined {
  const last = backups.findLast((it) => it.time <= time);
  const reached = Math.min(time, last?.until ?? 0);
  return last && (reached > last.time ? { time: reached } : { backup: last.id, time: last.time });
}

/** This only fills in the form, where the user can correct it. */
export function tableOf({ statement }: Loss): Record<'schema' | 'name', string> {
  const unquoted = (word: string): string =>
    word.startsWith('"') ? word.slice(1, -1).replaceAll('""', '"') : word.replace(/[A-Z]/g, (it) => it.toLowerCase());
  const [, schema = 'public', name = ''] = FIRST_TABLE.exec(statement) ?? [];
  return { schema: unquoted(schema), name: unquoted(name) };
}

/** A running archive reaches further than its listing says, because a restore waits for it. */
export function pointBefore({ time }: Loss, backups: Backup[], isArchiving: boolean): RestorePoint | undefined {
  const reaching = backups.map((it) => (isArchiving && it === backups.at(-1) ? { ...it, until: Infinity } : it));
  return pointAt(reaching, Math.max(time - LOG_DELAY_MS, backups.findLast((it) => it.time < time)?.time ?? 0));
}
