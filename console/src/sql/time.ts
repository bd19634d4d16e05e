// The console's own times are in UTC, whatever the time zones of the browser and of the role. The user's data is in the role's.

/** `time` is in milliseconds since 1970. */
export function utc(time: number): string {
  return new Date(time).toISOString().replace('T', ' ').replace('Z', '+00');
}

/** Marks a typed date or timestamp as UTC, unless it names a time zone. */
export function withZone(text: string): string {
  const [, date, time = '00:00'] = /^\s*(\d{4}-\d\d?-\d\d?)(?:[ T]+([\d:.]+))?\s*$/.exec(text) ?? [];
  return date ? `${date} ${time}+00` : text;
}

/** Returns milliseconds since 1970, or NaN. */
export function parseTime(text: string): number {
  return Date.parse(
    withZone(text)
      .replace(' ', 'T')
      .replace(/(:[\d.]+[-+]\d\d)$/, '$1:00'),
  );
}
