-- portal-login ["Person17@mail2.example"]
SELECT "patient"."id", "patient"."public_id", "patient"."first_name", "patient"."last_name", "patient"."email" FROM "patient"
WHERE ("patient"."deleted_at" IS NULL AND UPPER("patient"."email"::text) = UPPER($1)) LIMIT 21;

-- patient-by-mrn ["m00000017", 1]
SELECT "patient".* FROM "patient" WHERE "patient"."deleted_at" IS NULL AND "patient"."mrn" = $1 LIMIT $2;

-- chart-header [17, "2025-10-06"]
SELECT p.mrn, p.first_name, p.last_name, age_on(p.born_on, $2) AS age, gp.full_name AS gp, amount_owed(p.id) AS owed,
    (SELECT string_agg(drug_class, ', ' ORDER BY drug_class) FROM allergy WHERE patient_id = p.id) AS allergies,
    (SELECT max(starts_at) FROM appointment WHERE patient_id = p.id AND status = 'completed') AS last_visit
FROM patient p JOIN practitioner gp ON gp.id = p.gp_id WHERE p.id = $1;

-- patient-with-coverage [17]
select p1_0.id,p1_0.born_on,p1_0.first_name,p1_0.last_name,c1_0.priority,c1_0.member_no,c1_0.valid_to,i1_0.id,i1_0.name,i1_0.covered_share
from patient p1_0 left join coverage c1_0 on p1_0.id=c1_0.patient_id left join insurer i1_0 on i1_0.id=c1_0.insurer_id
where p1_0.id=$1 and (p1_0.deleted_at is null);

-- practitioner-week [7, "2025-10-06 00:00+00", "2025-10-13 00:00+00", "cancelled"]
SELECT "appointment"."id", "appointment"."starts_at", "appointment"."ends_at", "appointment"."status", "appointment"."reason",
    "patient"."id", "patient"."first_name", "patient"."last_name", "patient"."born_on"
FROM "appointment" INNER JOIN "patient" ON ("appointment"."patient_id" = "patient"."id")
WHERE ("appointment"."practitioner_id" = $1 AND "appointment"."starts_at" >= $2 AND "appointment"."starts_at" < $3
    AND NOT ("appointment"."status" = $4)) ORDER BY "appointment"."starts_at" ASC, "appointment"."id" ASC;

-- reception-today [3, "2025-10-06"]
SELECT "appointment"."id", "appointment"."starts_at", "appointment"."status", "patient"."last_name", "practitioner"."full_name",
    EXISTS(SELECT 1 AS "a" FROM "invoice" U0 WHERE (U0."patient_id" = ("appointment"."patient_id") AND U0."status" = 'open')
        LIMIT 1) AS "owes"
FROM "appointment" INNER JOIN "patient" ON ("appointment"."patient_id" = "patient"."id")
INNER JOIN "practitioner" ON ("appointment"."practitioner_id" = "practitioner"."id")
WHERE ("appointment"."clinic_id" = $1 AND ("appointment"."starts_at" AT TIME ZONE 'UTC')::date = $2)
ORDER BY "appointment"."starts_at" ASC, "appointment"."id" ASC LIMIT 50;

-- visit-history [17, 20, 20]
SELECT "public"."appointment"."id", "public"."appointment"."practitioner_id", "public"."appointment"."starts_at",
    "public"."appointment"."status"::text, "public"."appointment"."kind", "public"."appointment"."reason"
FROM "public"."appointment" WHERE "public"."appointment"."patient_id" = $1
ORDER BY "public"."appointment"."starts_at" DESC, "public"."appointment"."id" DESC LIMIT $2 OFFSET $3;

-- paginator-count [3, "booked", "arrived"]
SELECT COUNT(*) AS "__count" FROM "appointment" WHERE ("appointment"."clinic_id" = $1 AND "appointment"."status" IN ($2, $3));

-- admin-appointments []
SELECT "appointment"."id", "appointment"."starts_at", "appointment"."status", "patient"."mrn", "practitioner"."full_name", "clinic"."name"
FROM "appointment" INNER JOIN "patient" ON ("appointment"."patient_id" = "patient"."id")
INNER JOIN "practitioner" ON ("appointment"."practitioner_id" = "practitioner"."id")
INNER JOIN "clinic" ON ("appointment"."clinic_id" = "clinic"."id") ORDER BY "appointment"."id" DESC LIMIT 100 OFFSET 200;

-- preload-prescriptions ["active", 3, 9, 17, 21, 28, 35, 410, 733, 1204, 1876]
SELECT "prescription".* FROM "prescription" WHERE "prescription"."status" = $1
    AND "prescription"."patient_id" IN ($2, $3, $4, $5, $6, $7, $8, $9, $10, $11);

-- slot-taken [7, "cancelled", "2025-10-07 13:00+00", "2025-10-07 08:00+00", 1]
SELECT 1 AS one FROM "appointment" WHERE "appointment"."practitioner_id" = $1 AND "appointment"."status" != $2
    AND (starts_at < $3 AND ends_at > $4) LIMIT $5;

-- medication-list [17]
SELECT m.drug, m.dosage, m.ends_on, s.full_name, a.severity AS allergy_warning
FROM current_medication m JOIN practitioner s ON s.id = m.prescriber_id
LEFT JOIN allergy a ON a.patient_id = m.patient_id AND a.drug_class = m.drug_class WHERE m.patient_id = $1 ORDER BY m.drug, m.id;

-- problem-list [17]
select d1_0.id,d1_0.noted_on,c1_0.code,c1_0.chronic,c1_0.title from diagnosis d1_0 join condition_code c1_0 on c1_0.code=d1_0.code
where d1_0.patient_id=$1 and d1_0.resolved_on is null order by d1_0.noted_on desc,d1_0.id;

-- latest-labs [17]
SELECT DISTINCT ON (t.code) t.code, r.value, t.unit, r.flag, r.resulted_at
FROM lab_result r JOIN lab_order o ON o.id = r.order_id JOIN lab_test t ON t.id = r.test_id
WHERE o.patient_id = $1 ORDER BY t.code, r.resulted_at DESC, r.id DESC;

-- lab-inbox [7, 20]
SELECT anon_1.id, anon_1.patient_id, anon_1.urgent, anon_1.ordered_at, lab_result_1.id AS id_1, lab_result_1.value, lab_result_1.flag
FROM (SELECT lab_order.id AS id, lab_order.patient_id AS patient_id, lab_order.urgent AS urgent, lab_order.ordered_at AS ordered_at
    FROM lab_order WHERE lab_order.ordered_by = $1::INTEGER AND lab_order.reviewed_at IS NULL
    ORDER BY lab_order.urgent DESC, lab_order.id LIMIT $2::INTEGER) AS anon_1
LEFT OUTER JOIN lab_result AS lab_result_1 ON anon_1.id = lab_result_1.order_id ORDER BY anon_1.urgent DESC, anon_1.id, lab_result_1.id;

-- chart-timeline [17]
SELECT kind, id, at, summary FROM (
    SELECT 'visit' AS kind, id, patient_id, starts_at AS at, reason AS summary FROM appointment
    UNION ALL SELECT 'note', id, patient_id, written_at, left(body, 60) FROM note
    UNION ALL SELECT 'lab', id, patient_id, ordered_at, NULL FROM lab_order
    UNION ALL SELECT 'prescription', id, patient_id, starts_on::timestamptz, dosage FROM prescription) events
WHERE patient_id = $1 ORDER BY at DESC, kind, id LIMIT 30;

-- invoice-with-lines ["inv00000123", 1]
SELECT "t0"."id", "t0"."number", "t0"."total", "t0"."status", "invoice_lines"."__prisma_data__" AS "lines"
FROM "public"."invoice" AS "t0" LEFT JOIN LATERAL (SELECT COALESCE(JSONB_AGG("__prisma_data__"), '[]') AS "__prisma_data__"
    FROM (SELECT JSONB_BUILD_OBJECT('id', "t2"."id", 'service', "t2"."service", 'unit_price', "t2"."unit_price") AS "__prisma_data__"
        FROM (SELECT "t1".* FROM "public"."invoice_line" AS "t1" WHERE "t0"."id" = "t1"."invoice_id" ORDER BY "t1"."id" ASC) AS "t2")
    AS "t3") AS "invoice_lines" ON true WHERE "t0"."number" = $1 LIMIT $2;

-- patient-bills [17]
SELECT invoice_balance.number, invoice_balance.due_on, invoice_balance.total, invoice_balance.balance FROM invoice_balance
WHERE invoice_balance.patient_id = $1::BIGINT ORDER BY invoice_balance.due_on DESC, invoice_balance.id DESC;

-- my-patients [7]
SELECT "patient"."id", "patient"."last_name", "patient"."first_name",
    (SELECT U0."starts_at" FROM "appointment" U0 WHERE (U0."patient_id" = ("patient"."id") AND U0."status" = 'completed')
        ORDER BY U0."starts_at" DESC LIMIT 1) AS "last_seen"
FROM "patient" WHERE ("patient"."deleted_at" IS NULL AND "patient"."gp_id" = $1)
ORDER BY "patient"."last_name" ASC, "patient"."first_name" ASC, "patient"."id" ASC LIMIT 25;

-- patients-with-counts [7, 25, 0]
SELECT "public"."patient"."id", "public"."patient"."mrn", COALESCE("aggr_selection_0_note"."_aggr_count_notes", 0) AS "_aggr_count_notes"
FROM "public"."patient" LEFT JOIN (SELECT "public"."note"."patient_id", COUNT(*) AS "_aggr_count_notes" FROM "public"."note" WHERE 1=1
    GROUP BY "public"."note"."patient_id") AS "aggr_selection_0_note" ON ("public"."patient"."id" = "aggr_selection_0_note"."patient_id")
WHERE "public"."patient"."gp_id" = $1 ORDER BY "public"."patient"."id" ASC LIMIT $2 OFFSET $3;

-- unsigned-notes [1, 25]
WITH RECURSIVE team AS (SELECT id FROM practitioner WHERE id = $1
    UNION ALL SELECT s.id FROM practitioner s JOIN team ON s.supervisor_id = team.id)
SELECT n.id, n.author_id, n.written_at, p.mrn FROM note n JOIN patient p ON p.id = n.patient_id
WHERE n.author_id IN (SELECT id FROM team) AND n.signed_at IS NULL ORDER BY n.written_at, n.id LIMIT $2;

-- api-invoices-after ["2025-03-10", 500, 50]
SELECT invoice.id, invoice.number, invoice.issued_on, invoice.total, insurer_1.name
FROM invoice LEFT OUTER JOIN insurer AS insurer_1 ON insurer_1.id = invoice.insurer_id
WHERE (invoice.issued_on, invoice.id) > ($1::DATE, $2::BIGINT) ORDER BY invoice.issued_on, invoice.id LIMIT $3::INTEGER;

-- who-opened-chart ["patient", 17, 50]
SELECT "audit_event"."id", "audit_event"."action", "audit_event"."details", "audit_event"."created_at", "practitioner"."full_name"
FROM "audit_event" LEFT OUTER JOIN "practitioner" ON "practitioner"."id" = "audit_event"."actor_id"
WHERE "audit_event"."entity" = $1 AND "audit_event"."entity_id" = $2 ORDER BY "audit_event"."id" DESC LIMIT $3;

-- patients-seen-by [7, "2025-07-01 00:00+00", 30]
SELECT DISTINCT "patient"."id", "patient"."mrn", "patient"."last_name", "patient"."first_name" FROM "patient"
INNER JOIN "appointment" ON "appointment"."patient_id" = "patient"."id"
WHERE "patient"."deleted_at" IS NULL AND "appointment"."practitioner_id" = $1 AND "appointment"."starts_at" >= $2
ORDER BY "patient"."last_name" ASC, "patient"."id" ASC LIMIT $3;

-- staff-badges [7, "2025-10-06 00:00+00"]
SELECT (SELECT count(*) FROM appointment WHERE practitioner_id = $1 AND status = 'booked' AND starts_at >= $2) AS upcoming,
    (SELECT count(*) FROM lab_order WHERE ordered_by = $1 AND reviewed_at IS NULL) AS labs,
    (SELECT count(*) FROM note WHERE author_id = $1 AND signed_at IS NULL) AS unsigned,
    (SELECT count(*) FROM current_medication WHERE prescriber_id = $1 AND ends_on < $2::date + 14) AS renewals;

-- name-typeahead ["linde%", 10]
select p1_0.id,p1_0.last_name,p1_0.first_name,p1_0.born_on from patient p1_0
where lower(p1_0.last_name) like $1 escape '\' and p1_0.deleted_at is null
order by p1_0.last_name,p1_0.first_name,p1_0.id fetch first $2 rows only;

-- admin-search ["%hartwood%"]
SELECT "patient"."id", "patient"."mrn", "patient"."first_name", "patient"."last_name" FROM "patient"
WHERE (UPPER("patient"."first_name"::text) LIKE UPPER($1) OR UPPER("patient"."last_name"::text) LIKE UPPER($1)
    OR UPPER("patient"."email"::text) LIKE UPPER($1) OR UPPER("patient"."mrn"::text) LIKE UPPER($1)) ORDER BY "patient"."id" DESC LIMIT 100;

-- possible-duplicates ["5550134623", "1952-06-14", "Rosley", "person250@mail0.example"]
SELECT "patient".* FROM "patient" WHERE "patient"."deleted_at" IS NULL
    AND (phone = $1 OR (born_on = $2 AND lower(last_name) = lower($3)) OR upper(email) = upper($4)) ORDER BY "patient"."id" ASC LIMIT 10;

-- note-search ["heart murmur", "2025-01-01 00:00+00"]
SELECT n.id, p.mrn, n.written_at, left(n.body, 120) AS excerpt FROM note n JOIN patient p ON p.id = n.patient_id
WHERE to_tsvector('english', n.body) @@ plainto_tsquery('english', $1) AND n.written_at >= $2
ORDER BY n.written_at DESC, n.id DESC LIMIT 20;

-- appointment-filter [3, null, "video", "2025-06-01 00:00+00", "%pain%", 0, 25]
select a1_0.id,a1_0.starts_at,a1_0.status,a1_0.reason,p1_0.last_name from appointment a1_0 join patient p1_0 on p1_0.id=a1_0.patient_id
where (cast($1 as integer) is null or a1_0.clinic_id=$1) and (cast($2 as integer) is null or a1_0.practitioner_id=$2)
    and (cast($3 as varchar) is null or a1_0.kind=$3) and a1_0.starts_at>=$4 and a1_0.reason ilike $5
order by a1_0.starts_at desc,a1_0.id desc offset $6 rows fetch first $7 rows only;

-- free-slots ["cardiology", "{es}", "2025-10-07 08:00+00", "2025-10-07 16:30+00"]
SELECT s.id, s.full_name, s.clinic, slot
FROM staff_directory s CROSS JOIN generate_series($3::timestamptz, $4::timestamptz, interval '30 minutes') slot
WHERE s.specialty = $1 AND (s.languages && $2 OR s.role = 'doctor') AND NOT EXISTS (SELECT 1 FROM appointment a
    WHERE a.practitioner_id = s.id AND a.status <> 'cancelled' AND a.starts_at >= $3 AND a.starts_at < slot + interval '30 minutes'
        AND a.ends_at > slot) ORDER BY slot, s.id LIMIT 20;

-- study-candidates ["{\"consent\": {\"research\": true}}", "1945-01-01", "1985-01-01", "e0%", "opioid"]
SELECT patient.id, patient.mrn, patient.profile ->> 'language' AS language FROM patient
WHERE patient.profile @> $1::JSONB AND patient.born_on BETWEEN $2::DATE AND $3::DATE
    AND (EXISTS (SELECT 1 FROM diagnosis WHERE patient.id = diagnosis.patient_id AND diagnosis.code LIKE $4::VARCHAR))
    AND NOT (EXISTS (SELECT 1 FROM current_medication
        WHERE patient.id = current_medication.patient_id AND current_medication.drug_class = $5::VARCHAR)) ORDER BY patient.id LIMIT 100;

-- drug-recall ["active", "%xastatin%"]
SELECT "public"."patient"."id", "public"."patient"."last_name", "public"."patient"."phone" FROM "public"."patient"
WHERE ("public"."patient"."id") IN (SELECT "t1"."patient_id" FROM "public"."prescription" AS "t1"
    LEFT JOIN "public"."drug" AS "j2" ON ("j2"."id") = ("t1"."drug_id")
    WHERE ("t1"."status" = $1 AND "j2"."name" ILIKE $2 AND ("j2"."id" IS NOT NULL) AND "t1"."patient_id" IS NOT NULL))
ORDER BY "public"."patient"."id" ASC;

-- attendance-by-month ["2025-01-01 00:00+00", "2025-10-01 00:00+00"]
SELECT "clinic"."slug", DATE_TRUNC('month', "appointment"."starts_at" AT TIME ZONE 'UTC') AS "month", COUNT("appointment"."id") AS "total",
    COUNT("appointment"."id") FILTER (WHERE "appointment"."status" = 'no_show') AS "missed",
    COUNT("appointment"."id") FILTER (WHERE "appointment"."status" = 'cancelled') AS "cancelled"
FROM "appointment" INNER JOIN "clinic" ON ("appointment"."clinic_id" = "clinic"."id")
WHERE ("appointment"."starts_at" >= $1 AND "appointment"."starts_at" < $2) GROUP BY 1, 2 ORDER BY 2 ASC, 1 ASC;

-- practitioner-workload [3, "2025-07-01 00:00+00", "2025-10-01 00:00+00"]
SELECT s.id, s.full_name, s.specialty, count(a.id) AS visits, count(DISTINCT a.patient_id) AS patients,
    sum(a.ends_at - a.starts_at) AS time_spent, rank() OVER (PARTITION BY s.specialty ORDER BY count(a.id) DESC) AS place
FROM staff_directory s LEFT JOIN appointment a ON a.practitioner_id = s.id AND a.status = 'completed' AND a.starts_at BETWEEN $2 AND $3
WHERE s.clinic_id = $1 GROUP BY s.id, s.full_name, s.specialty ORDER BY visits DESC, s.id;

-- daily-visits [3, "2025-09-01", "2025-09-30"]
WITH counted AS (SELECT starts_at::date AS day, count(*) AS visits, count(*) FILTER (WHERE arrived_at > starts_at) AS late
    FROM appointment WHERE clinic_id = $1 AND starts_at >= $2::date AND starts_at < $3::date + 1 AND status = 'completed' GROUP BY 1)
SELECT d::date AS day, coalesce(visits, 0) AS visits, coalesce(late, 0) AS late
FROM generate_series($2::date, $3::date, interval '1 day') d LEFT JOIN counted ON counted.day = d::date ORDER BY 1;

-- receivables-ageing ["2025-10-06"]
SELECT coalesce(n.name, 'selfpay') AS payer, count(*) AS invoices, sum(CASE WHEN b.due_on >= $1 THEN b.balance ELSE 0 END) AS not_due,
    sum(CASE WHEN $1 - b.due_on BETWEEN 1 AND 60 THEN b.balance ELSE 0 END) AS late,
    sum(CASE WHEN $1 - b.due_on > 60 THEN b.balance ELSE 0 END) AS very_late
FROM invoice_balance b LEFT JOIN insurer n ON n.id = b.insurer_id WHERE b.status = 'open' GROUP BY 1 ORDER BY 1;

-- revenue-by-service ["2025-07-01", "2025-09-30"]
SELECT d.specialty, l.service, sum(l.quantity) AS units, sum(l.quantity * l.unit_price) AS revenue
FROM invoice_line l JOIN invoice i ON i.id = l.invoice_id JOIN appointment a ON a.id = i.appointment_id
JOIN practitioner s ON s.id = a.practitioner_id JOIN department d ON d.id = s.department_id
WHERE i.issued_on BETWEEN $1 AND $2 AND i.status <> 'void' GROUP BY ROLLUP (d.specialty, l.service) ORDER BY d.specialty, l.service;

-- cash-by-month [2025]
WITH monthly AS (SELECT to_char(paid_on, 'YYYYMM') AS month, method, sum(amount) AS received FROM payment
    WHERE extract(year FROM paid_on) = $1 GROUP BY 1, 2)
SELECT month, method, received, received - lag(received) OVER w AS change, sum(received) OVER w AS year_to_date
FROM monthly WINDOW w AS (PARTITION BY method ORDER BY month) ORDER BY month, method;

-- common-diagnoses ["2025-01-01", "2025-10-06"]
SELECT age_band, code, title, patients FROM (
    SELECT age_band, code, title, count(DISTINCT patient_id) AS patients,
        row_number() OVER (PARTITION BY age_band ORDER BY count(DISTINCT patient_id) DESC, code) AS place
    FROM (SELECT age_on(p.born_on, $2) / 20 * 20 AS age_band, c.code, c.title, d.patient_id
        FROM diagnosis d JOIN patient p ON p.id = d.patient_id JOIN condition_code c ON c.code = d.code WHERE d.noted_on >= $1) cases
    GROUP BY age_band, code, title) ranked WHERE place <= 5 ORDER BY age_band, place;

-- controlled-prescribing ["2025-01-01", 5, 20]
select p2_0.id,p2_0.full_name,count(p1_0.id),sum(p1_0.quantity),sum((p1_0.quantity*d1_0.unit_price))
from prescription p1_0 join drug d1_0 on d1_0.id=p1_0.drug_id join practitioner p2_0 on p2_0.id=p1_0.prescriber_id
where d1_0.controlled=true and p1_0.starts_on>=$1 group by p2_0.id,p2_0.full_name having count(p1_0.id)>$2
order by 4 desc,1 fetch first $3 rows only;

-- lab-turnaround ["2025-07-01 00:00+00", "2025-10-01 00:00+00"]
SELECT t.code, o.urgent, count(*) AS results, round(100.0 * count(r.flag) / count(*), 1) AS abnormal_percent,
    round(avg(r.value), 2) AS mean, percentile_disc(0.9) WITHIN GROUP (ORDER BY r.resulted_at - o.ordered_at) AS p90
FROM lab_order o JOIN lab_result r ON r.order_id = o.id JOIN lab_test t ON t.id = r.test_id
WHERE o.ordered_at >= $1 AND o.ordered_at < $2 GROUP BY t.code, o.urgent ORDER BY t.code, o.urgent;

-- overdue-for-review ["2025-06-01 00:00+00"]
SELECT p.id, p.mrn, p.phone, last.starts_at AS last_visit FROM patient p
LEFT JOIN LATERAL (SELECT a.starts_at FROM appointment a WHERE a.patient_id = p.id AND a.status = 'completed'
    ORDER BY a.starts_at DESC LIMIT 1) last ON true
WHERE p.deleted_at IS NULL AND (last.starts_at IS NULL OR last.starts_at < $1)
    AND p.id IN (SELECT d.patient_id FROM diagnosis d JOIN condition_code c USING (code) WHERE c.chronic AND d.resolved_on IS NULL)
ORDER BY last.starts_at NULLS FIRST, p.id LIMIT 100;

-- unbilled-visits [3, "completed", "2025-09-01 00:00+00", "2025-10-01 00:00+00"]
SELECT COUNT(*) AS "count_all", "appointment"."kind" AS "appointment_kind" FROM "appointment"
LEFT OUTER JOIN "invoice" ON "invoice"."appointment_id" = "appointment"."id"
WHERE "appointment"."clinic_id" = $1 AND "appointment"."status" = $2 AND "appointment"."starts_at" >= $3 AND "appointment"."starts_at" < $4
    AND "invoice"."id" IS NULL GROUP BY "appointment"."kind";

-- quick-returns ["2025-04-01 00:00+00", "2025-10-01 00:00+00"]
WITH visits AS (SELECT clinic_id, starts_at, lead(starts_at) OVER (PARTITION BY patient_id ORDER BY starts_at, id) AS next_visit
    FROM appointment WHERE status = 'completed' AND starts_at >= $1 AND starts_at < $2)
SELECT c.name, count(*) AS visits, count(*) FILTER (WHERE next_visit < starts_at + interval '30 days') AS returned
FROM visits v JOIN clinic c ON c.id = v.clinic_id GROUP BY c.id ORDER BY c.id;

-- claims-export [3, "2025-08-01", "2025-09-30"]
SELECT i.number, i.issued_on, p.mrn, p.last_name || ', ' || p.first_name AS patient, v.member_no, i.total,
    round(i.total * n.covered_share, 2) AS claimed,
    ARRAY(SELECT d.code FROM diagnosis d WHERE d.appointment_id = i.appointment_id ORDER BY d.code) AS codes
FROM invoice i JOIN patient p ON p.id = i.patient_id JOIN insurer n ON n.id = i.insurer_id
JOIN coverage v ON v.patient_id = p.id AND v.insurer_id = n.id AND i.issued_on BETWEEN v.valid_from AND coalesce(v.valid_to, i.issued_on)
WHERE n.id = $1 AND i.issued_on BETWEEN $2 AND $3 AND i.status <> 'void' ORDER BY i.number;

-- access-review ["2025-09-01 00:00+00"]
SELECT s.email, count(*) AS events, count(DISTINCT e.entity_id) FILTER (WHERE e.entity = 'patient') AS charts,
    count(*) FILTER (WHERE e.details ? 'emergency_access') AS emergencies, count(DISTINCT e.details ->> 'ip') AS addresses
FROM audit_event e JOIN practitioner s ON s.id = e.actor_id WHERE e.created_at >= $1
GROUP BY s.id HAVING bool_or(e.action = 'export') OR count(*) > 100 ORDER BY events DESC, s.id LIMIT 25;

-- register-patient ["6f1d2c3b-8a47-4e90-b5d1-0c9e7a42f318", "n00000001", "nora", "quist", "1988-04-12", "5559990001", 7, "2025-10-06"]
INSERT INTO "patient" ("public_id", "mrn", "first_name", "last_name", "born_on", "sex", "phone", "gp_id", "created_at", "updated_at")
VALUES ($1, $2, $3, $4, $5, 'f', $6, $7, $8, $8) RETURNING "mrn", "lock_version";

-- edit-patient ["5559990002", "false", "2025-10-06 09:05+00", 17, 0]
UPDATE "patient" SET "phone" = $1, "profile" = jsonb_set("profile", '{consent,sms}', $2), "updated_at" = $3,
    "lock_version" = "lock_version" + 1 WHERE "patient"."id" = $4 AND "patient"."lock_version" = $5;

-- book-appointment [17, 7, 7, "2025-10-14 18:00+00", "2025-10-14 18:30+00", "followup", "medication review"]
WITH booked AS (INSERT INTO appointment (patient_id, practitioner_id, clinic_id, starts_at, ends_at, kind, reason)
    VALUES ($1, $2, $3, $4, $5, $6, $7) RETURNING id, starts_at)
INSERT INTO reminder (appointment_id, channel, send_at) SELECT id, 'sms', starts_at - interval '1 day' FROM booked RETURNING send_at;

-- reschedule ["2025-10-15 18:30+00", "2025-10-15 18:00+00", "booked", 1, 1266, 0]
update appointment set ends_at=$1,starts_at=$2,status=$3,version=$4 where id=$5 and version=$6;

-- cancel-sick-leave [7, "2025-10-06 00:00+00", "2025-10-20 00:00+00"]
UPDATE "appointment" SET "status" = 'cancelled', "version" = ("appointment"."version" + 1)
WHERE ("appointment"."practitioner_id" = $1 AND "appointment"."starts_at" BETWEEN $2 AND $3 AND "appointment"."status" = 'booked');

-- write-note [1234, "patient feels better. the wound is dry and the stitches were removed. review in two weeks", "2025-10-06 10:00+00"]
INSERT INTO note (appointment_id, patient_id, author_id, body, written_at)
SELECT id, patient_id, practitioner_id, $2, $3 FROM appointment WHERE id = $1 RETURNING patient_id, author_id;

-- import-lab-results [100, "{1,2,3,4,21,22,23,24}", "{55.1,8.4,70,101.5,44,130.25,61,29.9}", "2025-10-06 11:00+00"]
INSERT INTO lab_result (order_id, test_id, value, resulted_at)
SELECT $1, test, value, $4 FROM unnest($2::int[], $3::numeric[]) u(test, value)
ON CONFLICT (order_id, test_id) DO UPDATE SET value = excluded.value, resulted_at = excluded.resulted_at RETURNING test_id, flag;

-- record-payments [11, "card", "150.00", "2025-10-06", 22, "transfer", "400.00", "2025-10-06", 44, "cash", "25.00", "2025-10-06"]
INSERT INTO "public"."payment" ("invoice_id","method","amount","paid_on") VALUES ($1,$2,$3,$4), ($5,$6,$7,$8), ($9,$10,$11,$12);

-- expire-prescriptions ["expired", "active", "2025-10-06"]
UPDATE prescription SET status=$1::VARCHAR WHERE prescription.status = $2::VARCHAR AND prescription.ends_on < $3::DATE;

-- queue-reminders ["2025-10-08 00:00+00", "2025-10-09 00:00+00"]
INSERT INTO reminder (appointment_id, channel, send_at)
SELECT a.id, 'sms', a.starts_at - interval '1 day' FROM appointment a JOIN patient p ON p.id = a.patient_id
WHERE a.status = 'booked' AND a.starts_at >= $1 AND a.starts_at < $2 AND (p.profile #>> '{consent,sms}')::boolean
ON CONFLICT (appointment_id, channel) DO NOTHING;

-- claim-reminders ["2025-10-07 12:00+00", 20]
UPDATE reminder SET state = 'sending', attempts = attempts + 1 WHERE id IN (SELECT id FROM reminder
    WHERE state = 'queued' AND send_at <= $1 ORDER BY send_at, id LIMIT $2 FOR UPDATE SKIP LOCKED) RETURNING appointment_id, channel;

-- delete-void-invoices ["void", "2024-04-01"]
DELETE FROM invoice WHERE status = $1 AND issued_on < $2 AND NOT EXISTS (SELECT 1 FROM payment WHERE payment.invoice_id = invoice.id);

-- purge-audit ["2025-04-15 00:00+00", "view", 1000]
DELETE FROM "audit_event" WHERE "audit_event"."id" IN (SELECT "audit_event"."id" FROM "audit_event"
    WHERE "audit_event"."created_at" < $1 AND "audit_event"."action" = $2 ORDER BY "audit_event"."id" ASC LIMIT $3);
