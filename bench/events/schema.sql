-- One row a page view, in the order of time: the 31 days of March 2025. Distinct counts are for N rows.
CREATE TABLE events (
    id bigint PRIMARY KEY,
    happened timestamp NOT NULL,
    day date NOT NULL,
    trace bigint NOT NULL,          -- N, random
    visitor bigint NOT NULL,        -- N / 6, random, a few with very many rows
    visit bigint NOT NULL,          -- N / 2
    site integer NOT NULL,          -- 5,000; site 7 has a twentieth of the rows
    region integer NOT NULL,        -- 3,000
    country text NOT NULL,          -- 120
    address integer NOT NULL,       -- N / 8
    url text NOT NULL,              -- N / 5, some 60 bytes
    url_hash bigint NOT NULL,
    title text NOT NULL,            -- N / 10, some 35 bytes
    referrer text NOT NULL,         -- N / 8; 30 % empty
    referrer_hash bigint NOT NULL,
    phrase text NOT NULL,           -- N / 17; 87 % empty
    engine smallint NOT NULL,       -- 30; 0 without a phrase
    campaign smallint NOT NULL,     -- 18; 0 in 99 %
    channel smallint NOT NULL,      -- 10
    maker smallint NOT NULL,        -- 40; 0 without a model
    model text NOT NULL,            -- 150; 94 % empty
    browser text NOT NULL,          -- 12
    platform smallint NOT NULL,     -- 20
    locale text NOT NULL,           -- 40
    screen_width smallint NOT NULL, -- 60
    screen_height smallint NOT NULL,
    view_width smallint NOT NULL,   -- 2,000
    view_height smallint NOT NULL,
    reload boolean NOT NULL,        -- 7 % true
    robot boolean NOT NULL,         -- 4 % true
    outbound boolean NOT NULL,      -- 8 % true
    status smallint NOT NULL,       -- 6
    bytes integer NOT NULL,
    load_ms integer,                -- 20 % NULL
    scroll double precision NOT NULL,
    revenue numeric(10, 2)          -- 97 % NULL
);
