-- The types of types.grammar, and the role that policies apply to. This file can run again on the same server.
DO $$BEGIN CREATE ROLE diff_reader; EXCEPTION WHEN duplicate_object THEN NULL; END$$;
DROP SCHEMA IF EXISTS diff_script, diff_types CASCADE;
CREATE SCHEMA diff_types;
GRANT USAGE ON SCHEMA diff_types TO PUBLIC;
SET search_path = diff_types;

CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE DOMAIN digit AS positive CHECK (VALUE < 10);
CREATE DOMAIN price AS numeric(6, 2) CHECK (VALUE >= 0);
CREATE DOMAIN code AS varchar(4) CHECK (VALUE <> '');
CREATE DOMAIN german AS text COLLATE "de-x-icu";
CREATE DOMAIN mail AS text COLLATE any_case;
CREATE DOMAIN short_mail AS varchar(3) COLLATE any_case;
CREATE DOMAIN currency AS char(3);
CREATE DOMAIN currencies AS char(3)[];
CREATE DOMAIN recent AS timestamptz(1) CHECK (VALUE > '2000-01-01 00:00+00');
CREATE TYPE tier AS ENUM ('free', 'team', 'enterprise');
CREATE TYPE pair AS (amount numeric(4, 1), unit char(3));
CREATE TYPE contact AS (name text COLLATE any_case, rank positive);
