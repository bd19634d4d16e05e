// A backup location and what it holds.

import { MARK } from '../../api/catalog';
import { withSession } from '../../api/session';
import { clauses, literal, type Optional } from '../../sql/quote';
import { parseTime } from '../../sql/time';
import { currentDatabase } from '../../state/route.svelte';
import type { Backup } from './points';

export interface Location {
  location: string;
  passphraseFile: string;
}

/** Returns the end of a backup statement: the location with its options. */
export function withOptions({ location, passphraseFile }: Location, ...options: Optional[]): string {
  const all = [...options, passphraseFile && `passphrase_file = ${literal(passphraseFile)}`].filter(Boolean).join(', ');
  return clauses(literal(location), all && `WITH (${all})`);
}

/** An object store can be slow, so this has a session of its own. */
export function listBackups(location: Location): Promise<{ backups: Backup[]; warnings: string[] }> {
  return withSession(currentDatabase(), async (session) => {
    await session.execute(
      `SELECT ${MARK} pg_catalog.set_config('TimeZone', 'UTC', false), pg_catalog.set_config('DateStyle', 'ISO', false)`,
    );
    const { rows, notices } = await session.execute(`SHOW ${MARK} BACKUPS IN ${withOptions(location)}`);
    const backups = rows
      .map((row) => row.map((value) => value ?? ''))
      .map(([id, kind, time, , bytes, database, until]) => ({
        id,
        kind,
        bytes,
        database,
        time: parseTime(time),
        until: until ? parseTime(until) : undefined,
      }));
    return { backups, warnings: notices };
  });
}
