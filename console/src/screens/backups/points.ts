// Chooses the point in time of a restore.

/** Times are milliseconds since 1970. */
export interface Backup extends Record<'id' | 'kind' | 'bytes' | 'database', string> {
  time: number;
  /** With the archive, every time up to this one can be restored. */
  until?: number;
}

/** Without any field, it is the newest state. */
export interface RestorePoint {
  backup?: string;
  time?: number;
  /** The `commit` of a loss. */
  beforeCommit?: string;
}

/** A table that was dropped or truncated, at the time of the commit. */
export interface Loss extends Record<'commit' | 'command' | 'schema' | 'name' | 'role', string> {
  time: number;
}

/** Returns the latest restorable point that is not after `time`. */
export function pointAt(backups: Backup[], time: number): RestorePoint | undefined {
  const last = backups.findLast((it) => it.time <= time);
  const reached = Math.min(time, last?.until ?? 0);
  return last && (reached > last.time ? { time: reached } : { backup: last.id, time: last.time });
}

/** The archive goes on after the listing of its location. */
export function extended(backups: Backup[], archivedUntil: number): Backup[] {
  const last = backups.findLast(({ database }) => !database);
  return backups.map((it) =>
    it === last && archivedUntil > (it.until ?? it.time) ? { ...it, until: archivedUntil } : it,
  );
}

/** A running archive reaches further than its listing says, because a restore waits for it. */
export function pointBefore({ time, commit }: Loss, backups: Backup[], isArchiving: boolean): RestorePoint | undefined {
  const last = backups.findLast((it) => it.time < time);
  const isArchived = last && ((last.until ?? 0) >= time || (isArchiving && last === backups.at(-1)));
  return isArchived ? { beforeCommit: commit } : pointAt(backups, time - 1);
}
