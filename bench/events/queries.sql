-- q01: all rows
SELECT count(*) FROM events;

-- q02: a rare value
SELECT count(*) FROM events WHERE campaign <> 0;

-- q03: sums of three types
SELECT sum(bytes), count(load_ms), avg(scroll), sum(revenue) FROM events;

-- q04: a mean of large integers
SELECT avg(visitor) FROM events;

-- q05: distinct integers
SELECT count(DISTINCT visitor) FROM events;

-- q06: distinct texts
SELECT count(DISTINCT phrase) FROM events;

-- q07: extremes
SELECT min(happened), max(happened), max(load_ms) FROM events;

-- q08: few groups of few rows
SELECT campaign, count(*) AS n FROM events WHERE campaign > 0 GROUP BY campaign ORDER BY n DESC, campaign;

-- q09: distinct values in groups
SELECT region, count(DISTINCT visitor) AS n FROM events GROUP BY region ORDER BY n DESC, region LIMIT 10;

-- q10: the same beside other aggregates
SELECT country, count(*) AS n, sum(revenue), avg(scroll), count(DISTINCT visitor) FROM events
GROUP BY country ORDER BY n DESC, country LIMIT 10;

-- q11: distinct values by a rare text
SELECT model, count(DISTINCT visitor) AS n FROM events WHERE model <> ''
GROUP BY model ORDER BY n DESC, model LIMIT 10;

-- q12: the same by two keys
SELECT maker, browser, count(DISTINCT visit) AS n FROM events WHERE model <> ''
GROUP BY maker, browser ORDER BY n DESC, maker, browser LIMIT 10;

-- q13: the most frequent of many texts
SELECT phrase, count(*) AS n FROM events WHERE phrase <> '' GROUP BY phrase ORDER BY n DESC, phrase LIMIT 10;

-- q14: distinct values by many texts
SELECT phrase, count(DISTINCT address) AS n FROM events WHERE phrase <> ''
GROUP BY phrase ORDER BY n DESC, phrase LIMIT 10;

-- q15: by a number and a text
SELECT engine, phrase, count(*) AS n FROM events WHERE engine <> 0
GROUP BY engine, phrase ORDER BY n DESC, engine, phrase LIMIT 10;

-- q16: the most frequent of many integers
SELECT visitor, count(*) AS n FROM events GROUP BY visitor ORDER BY n DESC, visitor LIMIT 10;

-- q17: by many integers and a text
SELECT visitor, phrase, count(*) AS n FROM events
GROUP BY visitor, phrase ORDER BY n DESC, visitor, phrase LIMIT 10;

-- q18: how long visits are
SELECT views, count(*) FROM (SELECT visit, count(*) AS views FROM events GROUP BY visit) AS visits
GROUP BY views ORDER BY views LIMIT 20;

-- q19: by an extracted minute
SELECT visitor, extract(minute FROM happened) AS m, browser, count(*) AS n FROM events
GROUP BY visitor, m, browser ORDER BY n DESC, visitor, m, browser LIMIT 10;

-- q20: rows by a column without an index
SELECT id, happened FROM events WHERE visitor = 5101893276483117029 ORDER BY id;

-- q21: a part of a text
SELECT count(*) FROM events WHERE url LIKE '%lantern%';

-- q22: the least text of groups
SELECT phrase, min(url), count(*) AS n FROM events WHERE url LIKE '%lantern%' AND phrase <> ''
GROUP BY phrase ORDER BY n DESC, phrase LIMIT 10;

-- q23: two patterns and several aggregates of texts
SELECT phrase, max(title), min(referrer), count(*) AS n, count(DISTINCT visitor) FROM events
WHERE title LIKE '%Lantern%' AND url NOT LIKE '%/shop/%' AND phrase <> ''
GROUP BY phrase ORDER BY n DESC, phrase LIMIT 10;

-- q24: whole rows, the first few
SELECT * FROM events WHERE url LIKE '%lantern%' ORDER BY happened, id LIMIT 10;

-- q25: the newest few
SELECT phrase FROM events WHERE phrase <> '' ORDER BY happened DESC, id DESC LIMIT 10;

-- q26: the first few by a text
SELECT phrase FROM events WHERE phrase <> '' ORDER BY phrase LIMIT 10;

-- q27: the first few by two keys
SELECT title, load_ms FROM events WHERE load_ms IS NOT NULL ORDER BY load_ms DESC, title LIMIT 10;

-- q28: lengths of texts
SELECT site, avg(length(url)) AS letters, count(*) FROM events WHERE NOT robot
GROUP BY site HAVING count(*) > 50 ORDER BY letters DESC, site LIMIT 25;

-- q29: by a regular expression
SELECT regexp_replace(referrer, '^[a-z]+://(?:www\.)?([^/]*).*$', '\1') AS host, count(*) AS n,
    avg(length(referrer)), max(referrer)
FROM events WHERE referrer <> '' GROUP BY host HAVING count(*) > 50 ORDER BY n DESC, host LIMIT 25;

-- q30: ninety sums of expressions
SELECT
    sum(view_width + 0), sum(view_width + 1), sum(view_width + 2), sum(view_width + 3),
    sum(view_width + 4), sum(view_width + 5), sum(view_width + 6), sum(view_width + 7),
    sum(view_width + 8), sum(view_width + 9), sum(view_width + 10), sum(view_width + 11),
    sum(view_width + 12), sum(view_width + 13), sum(view_width + 14), sum(view_width + 15),
    sum(view_width + 16), sum(view_width + 17), sum(view_width + 18), sum(view_width + 19),
    sum(view_width + 20), sum(view_width + 21), sum(view_width + 22), sum(view_width + 23),
    sum(view_width + 24), sum(view_width + 25), sum(view_width + 26), sum(view_width + 27),
    sum(view_width + 28), sum(view_width + 29), sum(view_width + 30), sum(view_width + 31),
    sum(view_width + 32), sum(view_width + 33), sum(view_width + 34), sum(view_width + 35),
    sum(view_width + 36), sum(view_width + 37), sum(view_width + 38), sum(view_width + 39),
    sum(view_width + 40), sum(view_width + 41), sum(view_width + 42), sum(view_width + 43),
    sum(view_width + 44), sum(view_width + 45), sum(view_width + 46), sum(view_width + 47),
    sum(view_width + 48), sum(view_width + 49), sum(view_width + 50), sum(view_width + 51),
    sum(view_width + 52), sum(view_width + 53), sum(view_width + 54), sum(view_width + 55),
    sum(view_width + 56), sum(view_width + 57), sum(view_width + 58), sum(view_width + 59),
    sum(view_width + 60), sum(view_width + 61), sum(view_width + 62), sum(view_width + 63),
    sum(view_width + 64), sum(view_width + 65), sum(view_width + 66), sum(view_width + 67),
    sum(view_width + 68), sum(view_width + 69), sum(view_width + 70), sum(view_width + 71),
    sum(view_width + 72), sum(view_width + 73), sum(view_width + 74), sum(view_width + 75),
    sum(view_width + 76), sum(view_width + 77), sum(view_width + 78), sum(view_width + 79),
    sum(view_width + 80), sum(view_width + 81), sum(view_width + 82), sum(view_width + 83),
    sum(view_width + 84), sum(view_width + 85), sum(view_width + 86), sum(view_width + 87),
    sum(view_width + 88), sum(view_width + 89)
FROM events;

-- q31: several aggregates of many groups
SELECT engine, address, count(*) AS n, count(*) FILTER (WHERE reload), avg(screen_width) FROM events
WHERE phrase <> '' GROUP BY engine, address ORDER BY n DESC, engine, address LIMIT 10;

-- q32: a group for each of some rows
SELECT trace, address, count(*) AS n, sum(bytes), avg(view_height) FROM events WHERE phrase <> ''
GROUP BY trace, address ORDER BY n DESC, trace LIMIT 10;

-- q33: a group for each row
SELECT trace, address, count(*) AS n, sum(bytes), avg(view_height) FROM events
GROUP BY trace, address ORDER BY n DESC, trace LIMIT 10;

-- q34: the most frequent of many long texts
SELECT url, count(*) AS n FROM events GROUP BY url ORDER BY n DESC, url LIMIT 10;

-- q35: by a function of a text
SELECT lower(title) AS heading, count(*) AS n FROM events GROUP BY heading ORDER BY n DESC, heading LIMIT 10;

-- q36: by computed integers
SELECT address, address + 1 AS next, address - 256 AS below, address % 256 AS host, count(*) AS n FROM events
GROUP BY address, next, below, host ORDER BY n DESC, address LIMIT 10;

-- q37: one site's pages
SELECT url, count(*) AS n FROM events
WHERE site = 7 AND day >= '2025-03-01' AND day <= '2025-03-31' AND NOT robot AND NOT reload
GROUP BY url ORDER BY n DESC, url LIMIT 10;

-- q38: one site's titles in a week
SELECT title, count(*) AS n FROM events
WHERE site = 7 AND day BETWEEN '2025-03-10' AND '2025-03-16' AND status = 200
GROUP BY title ORDER BY n DESC, title LIMIT 10;

-- q39: a later page of a list
SELECT url, count(*) AS n FROM events
WHERE site = 7 AND day >= '2025-03-01' AND day <= '2025-03-31' AND outbound AND NOT reload
GROUP BY url ORDER BY n DESC, url LIMIT 10 OFFSET 100;

-- q40: by a choice between texts
SELECT channel, engine, CASE WHEN engine = 0 AND campaign = 0 THEN referrer ELSE '' END AS origin, url,
    count(*) AS n
FROM events WHERE site = 7 AND day >= '2025-03-01' AND day <= '2025-03-31' AND NOT reload
GROUP BY channel, engine, origin, url ORDER BY n DESC, channel, engine, origin, url LIMIT 10 OFFSET 100;

-- q41: a list of values and a hash
SELECT url_hash, day, count(*) AS n FROM events
WHERE site = 7 AND channel IN (1, 4, 6) AND referrer_hash = 0 AND day >= '2025-03-20'
GROUP BY url_hash, day ORDER BY n DESC, url_hash, day LIMIT 10;

-- q42: a short range of the key
SELECT screen_width, screen_height, count(*) AS n, avg(scroll) FROM events WHERE id BETWEEN 5000 AND 65000
GROUP BY screen_width, screen_height ORDER BY n DESC, screen_width, screen_height LIMIT 10;

-- q43: two days by the minute
SELECT date_trunc('minute', happened) AS m, count(*) FROM events
WHERE site = 7 AND happened >= '2025-03-14' AND happened < '2025-03-16' AND NOT robot
GROUP BY m ORDER BY m LIMIT 10 OFFSET 20;
