// The Schema screen.

import { expect, test } from './fixtures.ts';

test('a definition is the SQL that has made the table', async ({ ui, db, page }) => {
  const definition = [
    'CREATE SEQUENCE public.tickets AS integer INCREMENT BY 2 CYCLE;',
    'CREATE TABLE public.notes (',
    '  id integer NOT NULL GENERATED ALWAYS AS IDENTITY (START WITH 7),',
    `  ticket integer DEFAULT nextval('public.tickets'::regclass),`,
    `  body text COLLATE "C" DEFAULT ''::text,`,
    '  CONSTRAINT by_id PRIMARY KEY (id)',
    `) INHERITS (public.base) WITH (fillfactor = '70');`,
    'CREATE INDEX by_body ON public.notes USING btree (body);',
    'ALTER SEQUENCE public.tickets OWNED BY public.notes.ticket;',
    'ALTER TABLE public.notes REPLICA IDENTITY USING INDEX by_id;',
    'CREATE TRIGGER skip BEFORE UPDATE ON public.notes FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();',
    'ALTER TABLE public.notes DISABLE TRIGGER skip;',
    'CREATE RULE keep AS',
    '    ON DELETE TO public.notes DO INSTEAD NOTHING;',
    'ALTER TABLE public.notes ENABLE ROW LEVEL SECURITY;',
    'ALTER TABLE public.notes FORCE ROW LEVEL SECURITY;',
    'CREATE POLICY everyone ON public.notes USING (true);',
    'CREATE POLICY few ON public.notes AS RESTRICTIVE FOR UPDATE TO postgres USING ((id > 0)) WITH CHECK ((id < 9));',
  ];
  await db.sql(`CREATE TABLE base (); ${definition.join('\n')}`);
  await ui.logIn();
  await ui.open('Schema');
  await page.getByRole('button', { name: /^notes/ }).click();
  await expect(page.getByRole('complementary').locator('pre span')).toHaveText(definition);
});
