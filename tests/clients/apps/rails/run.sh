#!/bin/sh
# Copies the application into the current directory, migrates it up, down and up, and runs its tests on a database loaded from
# each schema format. It needs Debian's ruby-railties, ruby-activerecord and ruby-pg.
set -eu
cp -R "$(dirname "$0")"/. .
# Rails would prefer this to database.yml, and drop its database.
unset DATABASE_URL
export RAILS_ENV=test
ruby bin/rails db:migrate db:rollback
ruby bin/rails db:migrate
cp db/schema.rb migrated.rb
ruby bin/rails db:test:prepare db:schema:dump
diff migrated.rb db/schema.rb
ruby bin/rails test
export SCHEMA_FORMAT=sql
ruby bin/rails db:schema:dump db:test:prepare
ruby bin/rails test
