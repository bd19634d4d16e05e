test:
  adapter: postgresql
  host: <%= ENV.fetch("PGHOST") %>
  port: <%= ENV.fetch("PGPORT") %>
  username: <%= ENV.fetch("PGUSER") %>
  database: <%= ENV.fetch("PGDATABASE") %>
