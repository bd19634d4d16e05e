-- django-login ["Bram.1@Carrier1.example"]
SELECT "users"."id", "users"."email", "users"."password_digest", "users"."roles", "users"."last_login_ip", "tenants"."id", "tenants"."slug",
    "tenants"."settings"
FROM "users" INNER JOIN "tenants" ON ("users"."tenant_id" = "tenants"."id")
WHERE ("users"."email" = $1 AND "users"."is_active" AND "tenants"."active") LIMIT 21;

-- django-shipment-list [1]
SELECT "shipments"."id", "shipments"."reference", "shipments"."status", "shipments"."price", "shipments"."created_at", "customers"."id",
    "customers"."name", "addresses"."city", "addresses"."postcode", T5."city", "invoices"."number"
FROM "shipments" INNER JOIN "customers" ON ("shipments"."customer_id" = "customers"."id")
    INNER JOIN "addresses" ON ("shipments"."destination_id" = "addresses"."id")
        INNER JOIN "addresses" T5 ON ("shipments"."origin_id" = T5."id")
    LEFT OUTER JOIN "invoices" ON ("shipments"."invoice_id" = "invoices"."id")
WHERE "shipments"."tenant_id" = $1 ORDER BY "shipments"."created_at" DESC, "shipments"."id" DESC LIMIT 50 OFFSET 100;

-- django-paginator-count [1, "2025-10-01 00:00+00", "cancelled"]
SELECT COUNT(*) AS "__count" FROM "shipments"
WHERE ("shipments"."tenant_id" = $1 AND "shipments"."created_at" >= $2 AND NOT ("shipments"."status" = $3));

-- django-customers-annotated [2]
SELECT "customers"."id", "customers"."name", COUNT("shipments"."id") AS "shipment_count", MAX("shipments"."created_at") AS "last_shipment"
FROM "customers" LEFT OUTER JOIN "shipments" ON ("customers"."id" = "shipments"."customer_id")
WHERE ("customers"."deleted_at" IS NULL AND "customers"."tenant_id" = $1)
GROUP BY "customers"."id" ORDER BY "customers"."created_at" DESC, "customers"."id" DESC LIMIT 25;

-- django-parcels-last-scan [1]
SELECT "parcels"."id", "parcels"."barcode",
    (SELECT U0."kind" FROM "scans" U0 WHERE U0."parcel_id" = ("parcels"."id") ORDER BY U0."scanned_at" DESC LIMIT 1) AS "last_kind",
    EXISTS(SELECT 1 AS "a" FROM "route_stops" U0 WHERE U0."shipment_id" = ("parcels"."shipment_id") LIMIT 1) AS "routed"
FROM "parcels" INNER JOIN "shipments" ON ("parcels"."shipment_id" = "shipments"."id")
WHERE "shipments"."customer_id" = $1 ORDER BY "parcels"."id" DESC LIMIT 20;

-- rails-find-by-barcode [1, "fx0000048271", 1]
SELECT "parcels".* FROM "parcels" INNER JOIN "shipments" ON "shipments"."id" = "parcels"."shipment_id"
WHERE "shipments"."tenant_id" = $1 AND "parcels"."barcode" = $2 LIMIT $3;

-- rails-preload-parcels [101, 102, 103, 104, 105, 106, 121, 122, 123, 124, 125, 126, 141, 142, 143, 144, 145, 146, 161, 162]
SELECT "parcels".* FROM "parcels"
WHERE "parcels"."shipment_id" IN ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19, $20);

-- rails-uniqueness-check ["FR-00021", 1, 1]
SELECT 1 AS one FROM "vehicles" WHERE UPPER("vehicles"."plate") = UPPER($1) AND "vehicles"."id" != $2 LIMIT $3;

-- rails-polymorphic-notes ["Shipment", 161]
SELECT "notes"."id" AS t0_r0, "notes"."body" AS t0_r1, "notes"."created_at" AS t0_r2, "users"."id" AS t1_r0, "users"."first_name" AS t1_r1,
    "users"."last_name" AS t1_r2
FROM "notes" LEFT OUTER JOIN "users" ON "users"."id" = "notes"."author_id"
WHERE "notes"."notable_type" = $1 AND "notes"."notable_id" = $2 ORDER BY "notes"."created_at" DESC, "notes"."id" DESC;

-- rails-unrouted-shipments [1, "booked", "in_transit", 50]
SELECT "shipments".* FROM "shipments" LEFT OUTER JOIN "route_stops" ON "route_stops"."shipment_id" = "shipments"."id"
WHERE "shipments"."tenant_id" = $1 AND "shipments"."status" IN ($2, $3) AND "route_stops"."route_id" IS NULL
ORDER BY "shipments"."promised_on" ASC, "shipments"."id" ASC LIMIT $4;

-- prisma-cursor-page [1, 2001, 26, 1]
SELECT "public"."shipments"."id", "public"."shipments"."public_id", "public"."shipments"."status"::text, "public"."shipments"."metadata"
FROM "public"."shipments" WHERE ("public"."shipments"."tenant_id" = $1 AND "public"."shipments"."id" <=
    (SELECT "public"."shipments"."id" FROM "public"."shipments" WHERE ("public"."shipments"."id") = ($2)))
ORDER BY "public"."shipments"."id" DESC LIMIT $3 OFFSET $4;

-- prisma-relation-count [1, 20, 0]
SELECT "public"."webhook_endpoints"."id", "public"."webhook_endpoints"."url",
    COALESCE("aggr_0"."_aggr_count", 0) AS "_aggr_count_deliveries"
FROM "public"."webhook_endpoints" LEFT JOIN (SELECT "public"."webhook_deliveries"."endpoint_id", COUNT(*) AS "_aggr_count"
    FROM "public"."webhook_deliveries" WHERE 1=1 GROUP BY "public"."webhook_deliveries"."endpoint_id") AS "aggr_0"
    ON ("public"."webhook_endpoints"."id" = "aggr_0"."endpoint_id")
WHERE "public"."webhook_endpoints"."tenant_id" = $1 ORDER BY "public"."webhook_endpoints"."id" ASC LIMIT $2 OFFSET $3;

-- prisma-nested-include ["1c67c041-bbb7-0132-35d5-fe37aa53b17e", 1]
SELECT "t1"."id", "t1"."reference", "t1"."status"::text, "s_parcels"."data" AS "parcels", "s_customer"."data" AS "customer"
FROM "public"."shipments" AS "t1"
LEFT JOIN LATERAL (SELECT COALESCE(JSONB_AGG("t3"."data" ORDER BY "t3"."piece"), '[]') AS "data"
    FROM (SELECT "t2"."piece", JSONB_BUILD_OBJECT('id', "t2"."id", 'barcode', "t2"."barcode", 'weight', "t2"."weight_kg") AS "data"
        FROM "public"."parcels" AS "t2" WHERE "t1"."id" = "t2"."shipment_id") AS "t3") AS "s_parcels" ON true
LEFT JOIN LATERAL (SELECT JSONB_BUILD_OBJECT('id', "t4"."id", 'name', "t4"."name") AS "data"
    FROM "public"."customers" AS "t4" WHERE "t1"."customer_id" = "t4"."id" LIMIT 1) AS "s_customer" ON true
WHERE "t1"."public_id" = $1 LIMIT $2;

-- prisma-some-filter [1, "2025-11-01", 25, 0]
SELECT "public"."customers"."id", "public"."customers"."name", "public"."customers"."billing_email" FROM "public"."customers"
WHERE ("public"."customers"."tenant_id" = $1 AND EXISTS(SELECT "t0"."customer_id" FROM "public"."invoices" AS "t0"
    WHERE ("t0"."paid_on" IS NULL AND "t0"."due_on" < $2 AND ("public"."customers"."id") = ("t0"."customer_id")
        AND "t0"."customer_id" IS NOT NULL)))
ORDER BY "public"."customers"."id" ASC LIMIT $3 OFFSET $4;

-- gorm-first-customer [1, "c0000041", 1]
SELECT * FROM "customers" WHERE (tenant_id = $1 AND account_no = $2) AND "customers"."deleted_at" IS NULL
    ORDER BY "customers"."id" LIMIT $3;

-- gorm-driver-routes [1, "2025-01-01", "2025-06-30", 30]
SELECT "routes"."id", "routes"."run_on", "routes"."state", "routes"."distance_km", "routes"."duration", "Vehicle"."id" AS "Vehicle__id",
    "Vehicle"."plate" AS "Vehicle__plate", "Depot"."id" AS "Depot__id", "Depot"."code" AS "Depot__code", "Depot"."cutoff" AS "Depot__cutoff"
FROM "routes" LEFT JOIN "vehicles" "Vehicle" ON "routes"."vehicle_id" = "Vehicle"."id"
    LEFT JOIN "depots" "Depot" ON "routes"."depot_id" = "Depot"."id"
WHERE routes.driver_id = $1 AND (routes.run_on BETWEEN $2 AND $3) ORDER BY routes.run_on DESC, routes.id DESC LIMIT $4;

-- gorm-depot-scan-feed [21, "2025-09-15 12:00+00", 99999999, 100]
SELECT * FROM "scans" WHERE depot_id = $1 AND (scanned_at, id) < ($2, $3) ORDER BY scanned_at DESC, id DESC LIMIT $4;

-- sequelize-invoices-with-lines [41]
SELECT "Invoice".*, "shipments"."id" AS "shipments.id", "shipments"."reference" AS "shipments.reference",
    "shipments"."price" AS "shipments.price"
FROM (SELECT "Invoice"."id", "Invoice"."number", "Invoice"."issued_on" AS "issuedOn", "Invoice"."net", "Invoice"."paid_on" AS "paidOn"
    FROM "invoices" AS "Invoice" WHERE "Invoice"."customer_id" = $1
        ORDER BY "Invoice"."issued_on" DESC, "Invoice"."id" LIMIT 3) AS "Invoice"
LEFT OUTER JOIN "shipments" AS "shipments" ON "Invoice"."id" = "shipments"."invoice_id" ORDER BY "issuedOn" DESC, "shipments"."id" ASC;

-- sequelize-count-hazardous [1, "2025-07-01 00:00+00"]
SELECT count(DISTINCT("Shipment"."id")) AS "count" FROM "shipments" AS "Shipment"
INNER JOIN "parcels" AS "parcels" ON "Shipment"."id" = "parcels"."shipment_id" AND "parcels"."hazardous" = true
WHERE "Shipment"."tenant_id" = $1 AND "Shipment"."created_at" >= $2;

-- hibernate-route-manifest [41, 1]
select r1_0.id,r1_0.run_on,d1_0.first_name,d1_0.last_name,s1_0.position,s1_0.eta,s2_0.reference,s2_0.instructions,
    a1_0.contact,a1_0.street,a1_0.city,a1_0.phone,p1_0.barcode,p1_0.weight_kg
from routes r1_0 join drivers d1_0 on d1_0.id=r1_0.driver_id left join route_stops s1_0 on r1_0.id=s1_0.route_id
    left join shipments s2_0 on s2_0.id=s1_0.shipment_id left join addresses a1_0 on a1_0.id=s2_0.destination_id
    left join parcels p1_0 on s2_0.id=p1_0.shipment_id
where r1_0.id=$1 and r1_0.tenant_id=$2 ORDER BY s1_0.position,p1_0.piece;

-- hibernate-failed-webhooks [1, "failed", null, 0, 20]
select w1_0.id,w1_0.event,w1_0.payload,w1_0.attempts,w1_0.response_code,w1_0.created_at,e1_0.url
from webhook_deliveries w1_0 join webhook_endpoints e1_0 on e1_0.id=w1_0.endpoint_id
where e1_0.tenant_id=$1 and w1_0.state=$2 and (cast($3 as varchar) is null or w1_0.event=$3)
ORDER BY w1_0.created_at desc,w1_0.id desc offset $4 rows fetch first $5 rows only;

-- tracking-timeline ["eedc15f8-5e87-d9c3-5e5b-6162e0137ddf"]
SELECT p.barcode, sc.kind, sc.scanned_at, d.city, sc.details ->> 'reason' AS reason
FROM shipments s JOIN parcels p ON p.shipment_id = s.id JOIN scans sc ON sc.parcel_id = p.id JOIN depots d ON d.id = sc.depot_id
WHERE s.public_id = $1 ORDER BY sc.scanned_at DESC, sc.id DESC;

-- dispatch-board [1, "2025-12-28"]
SELECT * FROM shipment_overview
WHERE tenant_id = $1 AND status IN ('in_transit', 'out_for_delivery') AND promised_on <= $2 ORDER BY promised_on, id LIMIT 40;

-- customer-header [2]
SELECT c.name, c.tier, c.credit_limit, open_amount(c.id) AS unpaid, b.balance_cents, b.last_booked_on, u.email AS manager,
    (SELECT count(*) FROM shipments s WHERE s.customer_id = c.id AND s.status = 'exception') AS exceptions
FROM customers c LEFT JOIN customer_balances b ON b.customer_id = c.id LEFT JOIN users u ON u.id = c.manager_id WHERE c.id = $1;

-- rate-quote [1, 3, "12.4", 96000, "2025-11-03"]
SELECT service, quote_price($1, service, $2, chargeable_kg($3, $4), $5) AS price
FROM unnest(ARRAY['economy', 'standard', 'express', 'freight']) AS service ORDER BY price, service;

-- search-customer-name [1, "%pharma%"]
SELECT id, account_no, name FROM customers
WHERE tenant_id = $1 AND deleted_at IS NULL AND (name ILIKE $2 OR account_no ILIKE $2) ORDER BY account_no LIMIT 15;

-- search-street-fuzzy ["rosenfeild quay", 1]
SELECT a.id, a.street, a.city, round(similarity(a.street, $1)::numeric, 3) AS score
FROM addresses a JOIN customers c ON c.id = a.customer_id WHERE a.street % $1 AND c.tenant_id = $2 ORDER BY score DESC, a.id LIMIT 10;

-- search-reference-prefix [1, "po-0001%"]
SELECT "shipments"."id", "shipments"."reference", "shipments"."status" FROM "shipments"
WHERE ("shipments"."tenant_id" = $1 AND UPPER("shipments"."reference"::text) LIKE UPPER($2)) ORDER BY "shipments"."id" DESC LIMIT 10;

-- search-any-number [1, "fx0000048271"]
SELECT s.id, s.reference, s.status FROM shipments s
WHERE s.tenant_id = $1 AND (upper(s.reference) = upper($2) OR s.metadata ->> 'order_id' = $2
    OR s.id IN (SELECT p.shipment_id FROM parcels p WHERE p.barcode = $2))
ORDER BY s.id DESC LIMIT 10;

-- search-notes [1, "damaged pallet -redelivery"]
SELECT n.id, n.notable_type, n.notable_id, n.body FROM notes n, websearch_to_tsquery('english', $2) q
WHERE n.tenant_id = $1 AND n.search @@ q ORDER BY ts_rank(n.search, q) DESC, n.id DESC LIMIT 20;

-- search-metadata [1, "{\"source\": \"edi\", \"cost_centre\": \"cc5\"}"]
SELECT id, reference, price, metadata #>> '{insurance,value}' AS insured FROM shipments
WHERE tenant_id = $1 AND metadata @> $2 ORDER BY created_at DESC, id DESC LIMIT 25;

-- search-advanced [1, "{chilled,vip}", "{de,nl,be}", "{standard,express}", 20, "2025-03-01 00:00+00", "2025-12-01 00:00+00"]
SELECT s.id, s.reference, s.tags, a.city, s.price, count(*) OVER () AS matches
FROM shipments s JOIN addresses a ON a.id = s.destination_id
WHERE s.tenant_id = $1 AND s.tags && $2 AND a.country = ANY ($3::char(2)[]) AND s.service = ANY ($4) AND s.price >= $5
    AND s.created_at >= $6 AND s.created_at < $7
ORDER BY s.price DESC, s.id LIMIT 25;

-- search-free-vehicles [1, 1, 3000, "2025-05-12 06:00+00", "2025-05-14 18:00+00"]
WITH RECURSIVE region AS (SELECT id FROM depots WHERE id = $2 UNION ALL SELECT d.id FROM depots d JOIN region r ON d.parent_id = r.id)
SELECT v.id, v.plate, v.payload_kg FROM vehicles v
WHERE v.tenant_id = $1 AND v.depot_id IN (SELECT id FROM region) AND v.retired_on IS NULL AND v.payload_kg >= $3
    AND (v.equipment ->> 'tail_lift')::boolean
    AND NOT EXISTS (SELECT 1 FROM vehicle_bookings b WHERE b.vehicle_id = v.id AND b.during && tstzrange($4, $5))
ORDER BY v.odometer_km, v.id LIMIT 20;

-- report-status-tiles [1, "2025-12-27"]
SELECT status, count(*) AS shipments, count(*) FILTER (WHERE promised_on < $2) AS overdue, sum(price) AS value FROM shipments
WHERE tenant_id = $1 AND status IN ('booked', 'in_transit', 'out_for_delivery', 'exception') GROUP BY status ORDER BY status;

-- report-monthly-revenue [1, "2025-01-01 00:00+00", "2026-01-01 00:00+00"]
SELECT date_trunc('month', created_at) AS month, service, count(*) AS shipments, sum(price) AS revenue, round(avg(price), 2) AS average
FROM shipments WHERE tenant_id = $1 AND created_at >= $2 AND created_at < $3 AND status <> 'cancelled'
GROUP BY ROLLUP (date_trunc('month', created_at), service) ORDER BY month, service;

-- report-on-time [1, "2025-07-01 00:00+00", "2025-10-01 00:00+00"]
SELECT d.code, count(*) AS delivered,
    round(100.0 * sum(CASE WHEN s.delivered_at::date <= s.promised_on THEN 1 ELSE 0 END) / count(*), 1) AS pct,
    percentile_disc(0.9) WITHIN GROUP (ORDER BY s.delivered_at - s.created_at) AS p90
FROM shipments s JOIN depots d ON d.id = s.depot_id
WHERE s.tenant_id = $1 AND s.status = 'delivered' AND s.created_at >= $2 AND s.created_at < $3 GROUP BY d.code ORDER BY pct, d.code;

-- report-depot-days [21, "2025-09-01", "2025-09-30"]
SELECT day::date, count(sc.id) AS scans, count(DISTINCT sc.parcel_id) AS parcels
FROM generate_series($2::timestamptz, $3::timestamptz, interval '1 day') AS day
LEFT JOIN scans sc ON sc.depot_id = $1 AND sc.scanned_at >= day AND sc.scanned_at < day + interval '1 day' GROUP BY day ORDER BY day;

-- report-scan-heatmap [1, "2025-10-01 00:00+00", "2025-12-01 00:00+00"]
SELECT extract(isodow FROM scanned_at AT TIME ZONE 'Europe/Berlin')::int AS weekday,
    extract(hour FROM scanned_at AT TIME ZONE 'Europe/Berlin')::int AS hour, count(*) AS scans
FROM scans WHERE tenant_id = $1 AND scanned_at >= $2 AND scanned_at < $3 GROUP BY 1, 2 ORDER BY 1, 2;

-- report-dwell-times [2, "2025-08-01 00:00+00", "2025-09-01 00:00+00"]
WITH legs AS (SELECT depot_id, kind, lead(scanned_at) OVER (PARTITION BY parcel_id ORDER BY scanned_at) - scanned_at AS dwell
    FROM scans WHERE tenant_id = $1 AND scanned_at >= $2 AND scanned_at < $3)
SELECT d.code, l.kind, count(*) AS legs, round(avg(extract(epoch FROM l.dwell)) / 3600, 1) AS hours, max(l.dwell) AS longest
FROM legs l JOIN depots d ON d.id = l.depot_id WHERE l.dwell IS NOT NULL GROUP BY d.code, l.kind ORDER BY d.code, l.kind;

-- report-exceptions [1, "2025-06-01 00:00+00"]
SELECT DISTINCT ON (s.id) s.id, s.reference, c.name, sc.details ->> 'reason' AS reason, sc.scanned_at, dr.last_name AS driver
FROM scans sc JOIN parcels p ON p.id = sc.parcel_id JOIN shipments s ON s.id = p.shipment_id JOIN customers c ON c.id = s.customer_id
    LEFT JOIN drivers dr ON dr.id = sc.driver_id
WHERE sc.tenant_id = $1 AND sc.kind = 'exception' AND sc.scanned_at >= $2 ORDER BY s.id, sc.scanned_at DESC, sc.id DESC;

-- report-top-customers [1, "2025-10-01 00:00+00", "2025-07-01 00:00+00"]
WITH current AS (SELECT customer_id, sum(price) AS revenue FROM shipments WHERE tenant_id = $1 AND created_at >= $2 GROUP BY customer_id),
    previous AS (SELECT customer_id, sum(price) AS revenue FROM shipments
        WHERE tenant_id = $1 AND created_at >= $3 AND created_at < $2 GROUP BY customer_id)
SELECT rank() OVER (ORDER BY cur.revenue DESC) AS place, c.name, cur.revenue,
    round(100 * cur.revenue / sum(cur.revenue) OVER (), 2) AS share,
    round(100 * (cur.revenue - prev.revenue) / nullif(prev.revenue, 0), 1) AS growth
FROM current cur JOIN customers c ON c.id = cur.customer_id LEFT JOIN previous prev USING (customer_id) ORDER BY place, c.id LIMIT 20;

-- report-lanes [2, "2025-04-01 00:00+00", "2025-10-01 00:00+00"]
SELECT o.country AS origin, d.country AS destination, count(DISTINCT s.id) AS shipments, sum(p.weight_kg) AS actual_kg,
    sum(chargeable_kg(p.weight_kg, p.volume_cm3)) AS chargeable_kg
FROM shipments s JOIN addresses o ON o.id = s.origin_id JOIN addresses d ON d.id = s.destination_id JOIN parcels p ON p.shipment_id = s.id
WHERE s.tenant_id = $1 AND s.created_at >= $2 AND s.created_at < $3 GROUP BY o.country, d.country HAVING count(*) > 2
ORDER BY actual_kg DESC, origin, destination;

-- report-driver-scorecard [1, "2025-07-01", "2025-11-30"]
SELECT d.id, d.first_name || ' ' || d.last_name AS driver, count(*) AS routes, sum(r.distance_km) AS km, sum(r.duration) AS driven,
    sum(st.stops) AS stops, sum(st.late) AS late
FROM drivers d JOIN routes r ON r.driver_id = d.id
    CROSS JOIN LATERAL (SELECT count(*) AS stops, count(*) FILTER (WHERE arrived_at > eta + interval '15 minutes') AS late
        FROM route_stops WHERE route_id = r.id) st
WHERE d.tenant_id = $1 AND d.deleted_at IS NULL AND r.state = 'completed' AND r.run_on BETWEEN $2 AND $3
GROUP BY d.id ORDER BY late DESC, d.id LIMIT 50;

-- report-aged-debt [1, "2025-12-28"]
SELECT c.account_no, c.name, sum(i.gross) AS total, coalesce(sum(i.gross) FILTER (WHERE $2::date - i.due_on <= 30), 0) AS up_to_30,
    coalesce(sum(i.gross) FILTER (WHERE $2::date - i.due_on BETWEEN 31 AND 90), 0) AS up_to_90,
    coalesce(sum(i.gross) FILTER (WHERE $2::date - i.due_on > 90), 0) AS older, string_agg(i.number, ', ' ORDER BY i.id) AS invoices
FROM open_invoices i JOIN customers c ON c.id = i.customer_id WHERE i.tenant_id = $1 GROUP BY c.id ORDER BY total DESC, c.id LIMIT 100;

-- report-trial-balance [1, "2025-07-01", "2025-09-30"]
SELECT a.code, a.name, coalesce(sum(CASE WHEN e.booked_on < $2 THEN e.amount_cents END), 0) AS opening,
    coalesce(sum(CASE WHEN e.booked_on >= $2 AND e.amount_cents > 0 THEN e.amount_cents END), 0) AS debit,
    coalesce(sum(CASE WHEN e.booked_on >= $2 AND e.amount_cents < 0 THEN -e.amount_cents END), 0) AS credit
FROM ledger_accounts a LEFT JOIN ledger_entries e ON e.account_id = a.id AND e.booked_on <= $3
WHERE a.tenant_id = $1 GROUP BY a.id ORDER BY a.code;

-- report-account-statement [2]
SELECT e.booked_on, e.memo, i.due_on, e.amount_cents, sum(e.amount_cents) OVER (ORDER BY e.booked_on, e.id) AS balance_cents
FROM ledger_entries e JOIN ledger_accounts a ON a.id = e.account_id LEFT JOIN invoices i ON i.id = e.invoice_id
WHERE e.customer_id = $1 AND a.code = '1200' ORDER BY e.booked_on, e.id;

-- report-fleet-costs [1, "2025-01-01", "2026-01-01"]
SELECT v.plate, v.kind, sum(x.km) AS km, sum(x.cost) AS cost, round(sum(x.cost) / nullif(sum(x.km), 0), 3) AS per_km
FROM vehicles v JOIN (
    SELECT r.vehicle_id, r.distance_km AS km, round(extract(epoch FROM r.duration) / 3600 * d.hourly_rate, 2) AS cost
    FROM routes r JOIN drivers d ON d.id = r.driver_id WHERE r.run_on >= $2 AND r.run_on < $3
    UNION ALL SELECT vehicle_id, 0, cost FROM vehicle_bookings WHERE cost IS NOT NULL AND lower(during) >= $2 AND lower(during) < $3
) x ON x.vehicle_id = v.id WHERE v.tenant_id = $1 GROUP BY v.id ORDER BY per_km DESC NULLS LAST, v.id LIMIT 30;

-- book-shipment ["7d1f5c0e-42aa-4b7c-9e10-3c5d2f8a6b01", 41, "po-web-1001", "express", "{4.2,11.75}", "2025-12-28 09:15+00"]
WITH shipment AS (
    INSERT INTO shipments (tenant_id, public_id, customer_id, origin_id, destination_id, depot_id, reference, service, zone,
        price, metadata,
        promised_on, created_at, updated_at)
    VALUES (1, $1, $2, $2, (SELECT max(id) FROM addresses WHERE customer_id = $2), 21, $3, $4::text, 2,
        quote_price(1, $4, 2, 15.95, '2025-12-28'), '{"source": "portal"}', '2025-12-30', $6, $6) RETURNING id)
INSERT INTO parcels (shipment_id, piece, barcode, weight_kg, length_cm, width_cm, height_cm)
SELECT shipment.id, n, 'fw000000100' || n, kg, 40, 30, 20 FROM shipment, unnest($5::numeric[]) WITH ORDINALITY AS w (kg, n)
RETURNING barcode, volume_cm3;

-- upload-scans [1, 21, "hh17", "2025-12-28 06:30+00", "{1,2,3,4,5,6,7,26,27,28,29,30,31,32,51,52,53,54,55,56,57,76,77,78,79,80}"]
INSERT INTO scans (tenant_id, parcel_id, depot_id, kind, scanned_at, device)
SELECT $1, parcel, $2, 'sorted', $4::timestamptz + n * interval '3 seconds', $3 FROM unnest($5::bigint[]) WITH ORDINALITY AS u (parcel, n);

-- hibernate-cancel-shipment ["cancelled", "customer withdrew the order", "2025-12-28 10:00+00", 1, 21, 0]
update shipments set status=$1,instructions=$2,updated_at=$3,version=$4 where id=$5 and version=$6;

-- rails-update-customer ["7500.00", "business", 1, 41, 0]
UPDATE "customers" SET "credit_limit" = $1, "tier" = $2, "lock_version" = $3 WHERE "customers"."id" = $4
    AND "customers"."lock_version" = $5;

-- depart-linehaul [1, "2025-12-28 18:00+00", "express"]
UPDATE shipments SET status = 'in_transit', version = version + 1, updated_at = $2,
    metadata = jsonb_set(metadata, '{linehaul}', '"night"'), tags = array_append(tags, 'linehaul')
WHERE tenant_id = $1 AND status = 'booked' AND service = $3;

-- claim-webhooks ["2025-12-31 00:00+00", 25]
UPDATE webhook_deliveries SET state = 'sending', attempts = attempts + 1, next_attempt_at = $1::timestamptz + interval '2 minutes'
WHERE id IN (SELECT id FROM webhook_deliveries WHERE state = 'pending' AND next_attempt_at <= $1
    ORDER BY next_attempt_at, id LIMIT $2 FOR UPDATE SKIP LOCKED)
RETURNING id, endpoint_id, payload;

-- record-payment [1, "inv-00000002", "2025-12-28", "0b6f3a52-91c4-4d0e-8a77-5e2c1d9f4b33"]
WITH paid AS (UPDATE invoices SET paid_on = $3 WHERE tenant_id = $1 AND number = $2 AND paid_on IS NULL RETURNING *)
INSERT INTO ledger_entries (account_id, journal, customer_id, invoice_id, amount_cents, booked_on, memo)
SELECT a.id, $4, p.customer_id, p.id, CASE a.code WHEN '1000' THEN 100 ELSE -100 END * (p.net + p.tax), p.paid_on, 'payment ' || p.number
FROM paid p JOIN ledger_accounts a ON a.tenant_id = p.tenant_id AND a.code IN ('1000', '1200') RETURNING account_id, amount_cents;

-- django-send-reminders [2, "2025-12-01", "key"]
UPDATE "invoices" SET "reminders" = ("invoices"."reminders" + 1) WHERE "invoices"."id" IN (SELECT U0."id" FROM "invoices" U0
    INNER JOIN "customers" U1 ON (U0."customer_id" = U1."id")
    WHERE (U0."tenant_id" = $1 AND U0."paid_on" IS NULL AND U0."due_on" < $2 AND U1."deleted_at" IS NULL AND NOT (U1."tier" = $3)));

-- refresh-depot-stats ["2025-12-20 00:00+00", "2025-12-22 00:00+00"]
INSERT INTO depot_daily_stats (depot_id, day, scans, exceptions)
SELECT depot_id, scanned_at::date, count(*), count(*) FILTER (WHERE kind = 'exception') FROM scans
WHERE scanned_at >= $1 AND scanned_at < $2 GROUP BY 1, 2
ON CONFLICT (depot_id, day) DO UPDATE SET scans = excluded.scans, exceptions = excluded.exceptions;

-- reweigh-parcels ["fx0000048271", "3.250", "fx0000096542", "18.400", "fx0000144813", "7.125"]
UPDATE parcels AS p SET weight_kg = v.kg FROM (VALUES ($1, $2::numeric), ($3, $4::numeric), ($5, $6::numeric)) AS v (barcode, kg)
WHERE p.barcode = v.barcode AND p.weight_kg IS DISTINCT FROM v.kg RETURNING p.id, chargeable_kg(p.weight_kg, p.volume_cm3);

-- sequelize-book-workshop [21, "[2026-01-12 07:00+00,2026-01-13 17:00+00)", "service", "420.00"]
INSERT INTO "vehicle_bookings" ("id","vehicle_id","during","reason","cost") VALUES (DEFAULT,$1,$2,$3,$4)
RETURNING "vehicle_id","during","reason","cost";

-- purge-webhooks ["sent", "2025-03-01 00:00+00", 500]
DELETE FROM "webhook_deliveries" WHERE "webhook_deliveries"."id" IN (SELECT "webhook_deliveries"."id" FROM "webhook_deliveries"
    WHERE "webhook_deliveries"."state" = $1 AND "webhook_deliveries"."created_at" < $2 ORDER BY "webhook_deliveries"."id" ASC LIMIT $3);

-- gorm-delete-cancelled [1, "cancelled", 106, 265, 424]
DELETE FROM "shipments" WHERE (tenant_id = $1 AND status = $2) AND "shipments"."id" IN ($3,$4,$5);
