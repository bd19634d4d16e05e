-- A group of clinics with :rows appointments (a multiple of 20000). The application's "today" is Monday 2025-10-06.
-- Each row follows from its number. The patients with the lowest ids are chronically ill and come often.
CREATE TYPE appointment_status AS ENUM ('booked', 'arrived', 'completed', 'cancelled', 'no_show');
CREATE TABLE clinic (id int PRIMARY KEY, slug varchar(50) NOT NULL UNIQUE, name varchar(100) NOT NULL, settings jsonb NOT NULL);
CREATE TABLE department (id int PRIMARY KEY, clinic_id int NOT NULL, specialty varchar(40) NOT NULL, floor smallint NOT NULL);
CREATE TABLE practitioner (id int PRIMARY KEY, department_id int NOT NULL, supervisor_id int, email varchar(254) NOT NULL UNIQUE,
    full_name varchar(120) NOT NULL, role varchar(20) NOT NULL, languages text[] NOT NULL, is_active boolean NOT NULL);
CREATE TABLE insurer (id int PRIMARY KEY, name varchar(100) NOT NULL, covered_share numeric(3,2) NOT NULL);
CREATE TABLE drug (id int PRIMARY KEY, name varchar(100) NOT NULL, drug_class varchar(30) NOT NULL, controlled boolean NOT NULL,
    unit_price numeric(8,2) NOT NULL);
CREATE TABLE lab_test (id int PRIMARY KEY, code varchar(12) NOT NULL UNIQUE, unit varchar(12) NOT NULL, low numeric(8,2) NOT NULL,
    high numeric(8,2) NOT NULL);
CREATE TABLE condition_code (code varchar(8) PRIMARY KEY, title text NOT NULL, chronic boolean NOT NULL);
CREATE TABLE patient (id bigserial PRIMARY KEY, public_id uuid NOT NULL, mrn varchar(12) NOT NULL, first_name varchar(60) NOT NULL,
    last_name varchar(60) NOT NULL, born_on date NOT NULL, sex char(1) NOT NULL, email varchar(254), phone varchar(20) NOT NULL,
    gp_id int NOT NULL, profile jsonb NOT NULL DEFAULT '{}', lock_version int NOT NULL DEFAULT 0, created_at timestamptz NOT NULL,
    updated_at timestamptz NOT NULL, deleted_at timestamptz);
CREATE TABLE coverage (patient_id bigint, priority smallint, insurer_id int NOT NULL, member_no varchar(20) NOT NULL,
    valid_from date NOT NULL, valid_to date, PRIMARY KEY (patient_id, priority));
CREATE TABLE allergy (id bigserial PRIMARY KEY, patient_id bigint NOT NULL, drug_class varchar(30) NOT NULL, severity smallint NOT NULL);
CREATE TABLE appointment (id bigserial PRIMARY KEY, patient_id bigint NOT NULL, practitioner_id int NOT NULL, clinic_id int NOT NULL,
    starts_at timestamptz NOT NULL, ends_at timestamptz NOT NULL, status appointment_status NOT NULL DEFAULT 'booked',
    kind varchar(20) NOT NULL, reason text, arrived_at timestamptz, version int NOT NULL DEFAULT 0, CHECK (ends_at > starts_at));
CREATE TABLE diagnosis (id bigserial PRIMARY KEY, appointment_id bigint NOT NULL, patient_id bigint NOT NULL, code varchar(8) NOT NULL,
    noted_on date NOT NULL, resolved_on date);
CREATE TABLE prescription (id bigserial PRIMARY KEY, appointment_id bigint, patient_id bigint NOT NULL, prescriber_id int NOT NULL,
    drug_id int NOT NULL, dosage varchar(60) NOT NULL, quantity int NOT NULL, refills smallint NOT NULL CHECK (refills >= 0),
    status varchar(12) NOT NULL, starts_on date NOT NULL, ends_on date NOT NULL);
CREATE TABLE lab_order (id bigserial PRIMARY KEY, appointment_id bigint NOT NULL, patient_id bigint NOT NULL, ordered_by int NOT NULL,
    urgent boolean NOT NULL, ordered_at timestamptz NOT NULL, reviewed_at timestamptz);
CREATE TABLE lab_result (id bigserial PRIMARY KEY, order_id bigint NOT NULL, test_id int NOT NULL, value numeric(10,2) NOT NULL,
    flag varchar(4), resulted_at timestamptz NOT NULL);
CREATE TABLE invoice (id bigserial PRIMARY KEY, number varchar(16) NOT NULL, appointment_id bigint NOT NULL, patient_id bigint NOT NULL,
    clinic_id int NOT NULL, insurer_id int, status varchar(10) NOT NULL, issued_on date NOT NULL, due_on date NOT NULL,
    total numeric(12,2) NOT NULL);
CREATE TABLE invoice_line (id bigserial PRIMARY KEY, invoice_id bigint NOT NULL, service varchar(30) NOT NULL, quantity int NOT NULL,
    unit_price numeric(10,2) NOT NULL);
CREATE TABLE payment (id bigserial PRIMARY KEY, invoice_id bigint NOT NULL, method varchar(10) NOT NULL,
    amount numeric(12,2) NOT NULL CHECK (amount > 0), paid_on date NOT NULL);
CREATE TABLE note (id bigserial PRIMARY KEY, appointment_id bigint NOT NULL, patient_id bigint NOT NULL, author_id int NOT NULL,
    body text NOT NULL, written_at timestamptz NOT NULL, signed_at timestamptz);
CREATE TABLE reminder (id bigserial PRIMARY KEY, appointment_id bigint NOT NULL, channel varchar(8) NOT NULL,
    state varchar(10) NOT NULL DEFAULT 'queued', attempts int NOT NULL DEFAULT 0, send_at timestamptz NOT NULL);
CREATE TABLE audit_event (id bigserial PRIMARY KEY, actor_id int, action varchar(12) NOT NULL, entity varchar(30) NOT NULL,
    entity_id bigint NOT NULL, details jsonb NOT NULL, created_at timestamptz NOT NULL);

INSERT INTO clinic SELECT g, 'site-' || g,
    (ARRAY['harbour', 'hillside', 'meadow', 'riverbank', 'station'])[1 + g % 5] || CASE WHEN g <= 5 THEN ' clinic' ELSE ' hospital' END,
    jsonb_build_object('online_booking', g % 4 <> 0, 'slot_minutes', 15 + g % 2 * 15)
FROM generate_series(1, 10) g;
INSERT INTO department SELECT g, 1 + (g - 1) % 10,
    (ARRAY['general', 'cardiology', 'dermatology', 'paediatrics', 'orthopaedics', 'neurology', 'oncology'])[1 + g % 7], g % 4
FROM generate_series(1, 20) g;
INSERT INTO practitioner SELECT g, 1 + (g - 1) % 20, CASE WHEN g > 1 THEN (g + 3) / 5 END, 'staff' || g || '@clinic.example',
    (ARRAY['ines', 'omar', 'petra', 'ravi', 'signe', 'tomas', 'yuki'])[1 + g % 7] || ' '
        || (ARRAY['adler', 'brandt', 'costa', 'dahl', 'eze', 'farah', 'gill', 'horvat', 'ito', 'joshi', 'kaya'])[1 + g % 11],
    (ARRAY['doctor', 'doctor', 'nurse'])[1 + g % 3], ARRAY['en', (ARRAY['es', 'fr', 'de', 'ar', 'pl', 'hi'])[1 + g % 6]], g % 19 <> 0
FROM generate_series(1, :rows / 1000) g;
INSERT INTO insurer SELECT g, 'mutual' || chr(96 + g), 0.5 + g % 5 * 0.1 FROM generate_series(1, 15) g;
INSERT INTO drug SELECT g,
    (ARRAY['amo', 'beta', 'cefa', 'doxa', 'eno', 'flu', 'gaba', 'hydro', 'keto', 'lora'])[1 + g % 10]
        || (ARRAY['ba', 'di', 'lo', 'me', 'ri', 'xa'])[1 + g / 10 % 6]
        || (ARRAY['cillin', 'pril', 'statin', 'olol', 'zole', 'fen', 'done', 'pam', 'mide', 'sone'])[1 + g / 60 % 10],
    (ARRAY['penicillin', 'ace', 'statin', 'blocker', 'azole', 'nsaid', 'opioid', 'sedative', 'diuretic', 'steroid'])[1 + g / 60 % 10],
    g / 60 IN (6, 7), 0.1 + g * 37 % 900 / 100.0
FROM generate_series(1, 600) g;
INSERT INTO lab_test SELECT g, 'lt' || lpad(g::text, 3, '0'), (ARRAY['mmol/l', 'g/dl', 'u/l'])[1 + g % 3], 10 + g, 90 + g
FROM generate_series(1, 48) g;
INSERT INTO condition_code SELECT chr(97 + g / 40) || lpad((g % 40)::text, 2, '0'),
    (ARRAY['acute', 'chronic', 'recurrent', 'mild'])[1 + g % 4] || ' '
        || (ARRAY['asthma', 'diabetes', 'migraine', 'eczema', 'arthritis', 'anaemia', 'bronchitis', 'gastritis', 'angina'])[1 + g % 9]
        || ' type ' || g / 36, g % 4 = 1
FROM generate_series(0, 799) g;

INSERT INTO patient SELECT g, md5('patient' || g)::uuid, 'm' || lpad(g::text, 8, '0'),
    (ARRAY['anna', 'ben', 'carla', 'david', 'elif', 'finn', 'greta', 'hugo', 'ida', 'jon', 'kira', 'leo', 'maria'])[1 + g % 13],
    (ARRAY['ander', 'berg', 'carl', 'dun', 'ed', 'fair', 'gold', 'hart', 'iver', 'jan', 'kings', 'lind', 'mar', 'nor', 'ol', 'pem',
        'ros'])[1 + g % 17] || (ARRAY['', 'a', 'e', 'i', 'o', 'en', 'er'])[1 + g % 7]
        || (ARRAY['son', 'ton', 'man', 'ley', 'field', 'wood', 'ford', 'by', 'well', 'stein', 'ham'])[1 + g % 11],
    date '1935-01-01' + (g * 7907 % 32003)::int, CASE WHEN g % 2 = 0 THEN 'f' ELSE 'm' END,
    CASE WHEN g % 9 <> 0 THEN 'person' || g || '@mail' || g % 5 || '.example' END, '555' || lpad((g * 7919 % 10000000)::text, 7, '0'),
    1 + g * 7 % (:rows / 1000),
    jsonb_build_object('language', (ARRAY['en', 'en', 'en', 'en', 'es', 'fr', 'ar'])[1 + g % 7], 'interpreter', g % 31 = 0,
        'consent', jsonb_build_object('sms', g % 3 <> 0, 'research', g % 8 = 0),
        'address', jsonb_build_object('street', g % 180 + 1 || ' linden road', 'postcode', (10000 + g * 13 % 499)::text)),
    0, timestamptz '2019-01-01 00:00+00' + g * 1800 / (:rows / 10) * interval '24 hours',
    timestamptz '2024-01-01 00:00+00' + g * 101 % 15000 * interval '1 hour', CASE WHEN g % 97 = 0 THEN timestamptz '2025-09-20 00:00+00' END
FROM generate_series(1::bigint, :rows / 10) g;
INSERT INTO coverage SELECT id, 1, 1 + id % 15, 'p' || id * 31, date '2020-01-01' + (id % 1400)::int,
    CASE WHEN id % 11 = 0 THEN date '2025-01-01' + (id % 365)::int END
FROM patient WHERE id % 8 <> 0 ORDER BY id;
INSERT INTO coverage SELECT id, 2, 1 + (id + 4) % 15, 's' || id * 17, date '2023-01-01', NULL FROM patient WHERE id % 16 = 1 ORDER BY id;
INSERT INTO allergy SELECT g, 1 + (g - 1) / 2 * 8, (ARRAY['penicillin', 'nsaid', 'opioid', 'statin', 'azole'])[1 + g % 5], 1 + g % 3
FROM generate_series(1, :rows / 40) g;

-- Every practitioner has 1000 slots: two on each working day of 100 weeks.
INSERT INTO appointment
SELECT g, CASE WHEN g % 7 = 0 THEN 1 + g / 7 % (:rows / 500) ELSE 1 + (g * 7919 + slot / 100 * 613) % (:rows / 10) END,
    doctor, 1 + (doctor - 1) % 10, starts, starts + (15 + g % 3 * 15) * interval '1 minute',
    (CASE WHEN g % 17 = 0 THEN 'cancelled' WHEN slot >= 920 OR g % 211 = 0 THEN 'booked' WHEN g % 29 = 0 THEN 'no_show'
        ELSE 'completed' END)::appointment_status,
    (ARRAY['consult', 'consult', 'consult', 'consult', 'followup', 'followup', 'checkup', 'video', 'vaccine'])[1 + g % 9],
    CASE WHEN g % 3 <> 0 THEN (ARRAY['cough', 'back pain', 'rash', 'headache', 'blood pressure', 'fatigue', 'fever', 'dizziness',
        'knee pain', 'medication review', 'chest pain'])[1 + g % 11] END,
    CASE WHEN slot < 920 AND g % 17 <> 0 AND g % 211 <> 0 AND g % 29 <> 0 THEN starts + (g % 31 - 22) * interval '1 minute' END, 0
FROM (SELECT g, slot, doctor, timestamptz '2024-01-01 08:00+00'
        + ((slot / 10 * 7 + slot % 10 / 2) * 24 + slot % 2 * 5 + (doctor + slot / 2) % 4) * interval '1 hour' AS starts
    FROM (SELECT g, (g - 1) / (:rows / 1000) AS slot, 1 + (g - 1 + (g - 1) / (:rows / 1000) * 3) % (:rows / 1000) AS doctor
        FROM generate_series(1::bigint, :rows) g) numbered) timed;

INSERT INTO diagnosis SELECT row_number() OVER (ORDER BY id), id, patient_id,
    CASE WHEN id % 4 = 0 THEN 'e0' || id / 36 % 10 ELSE chr(97 + (id % 797 / 40)::int) || lpad((id % 797 % 40)::text, 2, '0') END,
    starts_at::date, CASE WHEN id % 11 < 4 THEN starts_at::date + 21 END
FROM appointment WHERE status = 'completed' AND id % 9 = 2;

INSERT INTO prescription SELECT row_number() OVER (ORDER BY id), id, patient_id, practitioner_id,
    CASE WHEN id % 3 = 0 THEN 1 + id % 23 * 26 ELSE 1 + id * 37 % 599 END,
    (ARRAY['once daily', 'twice daily with food', 'at night', 'as needed'])[1 + id % 4], 10 + id % 9 * 10, 1 + id % 3,
    CASE WHEN id % 41 = 0 THEN 'stopped' WHEN starts_at::date + (30 + id % 11 * 30)::int < date '2025-10-01' THEN 'expired'
        ELSE 'active' END, starts_at::date, starts_at::date + (30 + id % 11 * 30)::int
FROM appointment WHERE status = 'completed' AND id % 31 < 6;

INSERT INTO lab_order SELECT row_number() OVER (ORDER BY id), id, patient_id, practitioner_id, id % 9 = 0, ends_at,
    CASE WHEN starts_at < '2025-09-01 00:00+00' AND id % 37 <> 0 THEN ends_at + interval '72 hours' END
FROM appointment WHERE status = 'completed' AND id % 13 = 3;
INSERT INTO lab_result SELECT (o.id - 1) * 4 + k, o.id, t.id, t.low - 8 + (o.id * 131 + k * 2477) % 9973 / 100.0,
    CASE WHEN (o.id * 131 + k * 2477) % 9973 < 800 THEN 'low' WHEN (o.id * 131 + k * 2477) % 9973 > 8800 THEN 'high' END,
    o.ordered_at + (30 + (o.id * 53 + k * 7) % CASE WHEN o.urgent THEN 180 ELSE 2800 END) * interval '1 minute'
FROM lab_order o CROSS JOIN generate_series(1, 4) k JOIN lab_test t ON t.id = CASE WHEN o.id % 5 < 2 THEN 0 ELSE o.id % 12 * 4 END + k
ORDER BY 1;

INSERT INTO invoice SELECT n, 'inv' || lpad(n::text, 8, '0'), id, patient_id, clinic_id,
    CASE WHEN patient_id % 8 <> 0 THEN 1 + patient_id % 15 END,
    CASE WHEN n % 59 = 0 THEN 'void' WHEN n % 11 = 0 OR day > date '2025-09-10' THEN 'open' ELSE 'paid' END, day, day + 30,
    40 + n % 13 * 10 + (1 + n % 3) * (5 + n % 89 * 0.75)
FROM (SELECT row_number() OVER (ORDER BY id) AS n, id, patient_id, clinic_id, starts_at::date AS day
    FROM appointment WHERE status = 'completed' AND id % 19 IN (1, 8, 14)) billed;
INSERT INTO invoice_line SELECT (id - 1) * 2 + k, id,
    CASE WHEN k = 1 THEN 'consultation' ELSE (ARRAY['bloods', 'xray', 'dressing', 'injection', 'ecg', 'scan', 'splint'])[1 + id % 7] END,
    CASE WHEN k = 1 THEN 1 ELSE 1 + id % 3 END, CASE WHEN k = 1 THEN 40 + id % 13 * 10 ELSE 5 + id % 89 * 0.75 END
FROM invoice CROSS JOIN generate_series(1, 2) k ORDER BY 1;
INSERT INTO payment SELECT row_number() OVER (ORDER BY id), id, (ARRAY['card', 'transfer', 'insurer', 'cash'])[1 + id / 3 % 4],
    CASE WHEN status = 'paid' THEN total ELSE 20 END, issued_on + (id % 25)::int
FROM invoice WHERE status = 'paid' OR status = 'open' AND id % 33 = 0;

INSERT INTO note SELECT row_number() OVER (ORDER BY id), id, patient_id, practitioner_id,
    'patient reports ' || coalesce(reason, 'no new complaints') || ' for ' || 2 + id % 12 || ' days. examination shows '
        || (ARRAY['clear lungs', 'mild wheezing', 'a swollen ankle', 'an irregular pulse', 'normal reflexes', 'a tender abdomen',
            'dry skin', 'a heart murmur', 'enlarged tonsils', 'nothing unusual', 'reduced mobility', 'pale conjunctiva',
            'a healing wound'])[1 + id % 13] || '. pressure ' || 105 + id % 53 || ' over ' || 60 + id % 37 || '. plan: '
        || (ARRAY['rest and fluids', 'repeat blood tests', 'refer to a specialist', 'adjust the dose', 'start physiotherapy'])[1 + id % 5]
        || repeat('. risks and alternatives were discussed and the patient agrees', (id % 4)::int),
    ends_at, CASE WHEN id % 43 <> 0 THEN ends_at + interval '2 hours' END
FROM appointment WHERE status = 'completed' AND id % 23 IN (2, 11, 17);

INSERT INTO reminder SELECT row_number() OVER (ORDER BY id), id, CASE WHEN id % 4 = 0 THEN 'email' ELSE 'sms' END,
    CASE WHEN starts_at >= '2025-10-07 00:00+00' THEN 'queued' WHEN id % 19 = 0 THEN 'failed' ELSE 'sent' END,
    CASE WHEN starts_at >= '2025-10-07 00:00+00' THEN 0 ELSE 1 END, starts_at - interval '24 hours'
FROM appointment WHERE starts_at >= '2025-09-15 00:00+00' AND starts_at < '2025-10-25 00:00+00' AND id % 3 = 0;

INSERT INTO audit_event SELECT g, 1 + g / 3 % (:rows / 1000),
    CASE WHEN g % 47 = 0 THEN 'export' WHEN g % 7 = 0 THEN 'update' ELSE 'view' END,
    (ARRAY['patient', 'appointment', 'invoice'])[1 + g % 3], 1 + g / 3 * 13 % (:rows / 200),
    jsonb_build_object('ip', '10.0.' || g % 16 || '.' || g % 251, 'app', (ARRAY['web', 'web', 'tablet', 'api'])[1 + g % 4])
        || CASE WHEN g % 101 = 0 THEN jsonb '{"emergency_access": true}' ELSE jsonb '{}' END,
    timestamptz '2025-04-01 00:00+00' + g * 16200000 / (:rows / 8) * interval '1 second'
FROM generate_series(1::bigint, :rows / 8) g;

CREATE UNIQUE INDEX patient_public_id ON patient (public_id);
CREATE UNIQUE INDEX patient_mrn ON patient (mrn);
CREATE INDEX patient_email ON patient (upper(email));
CREATE INDEX patient_name ON patient (last_name, first_name);
CREATE INDEX patient_name_like ON patient (lower(last_name) text_pattern_ops);
CREATE INDEX patient_born ON patient (born_on);
CREATE INDEX patient_phone ON patient (phone);
CREATE INDEX patient_gp ON patient (gp_id);
CREATE INDEX patient_profile ON patient USING gin (profile);
CREATE INDEX practitioner_department ON practitioner (department_id);
CREATE INDEX practitioner_supervisor ON practitioner (supervisor_id);
CREATE INDEX coverage_insurer ON coverage (insurer_id);
CREATE UNIQUE INDEX allergy_patient ON allergy (patient_id, drug_class);
CREATE INDEX appointment_patient ON appointment (patient_id, starts_at);
CREATE INDEX appointment_practitioner ON appointment (practitioner_id, starts_at);
CREATE INDEX appointment_clinic ON appointment (clinic_id, starts_at);
CREATE INDEX appointment_upcoming ON appointment (starts_at) WHERE status = 'booked';
CREATE INDEX diagnosis_patient ON diagnosis (patient_id);
CREATE INDEX diagnosis_appointment ON diagnosis (appointment_id);
CREATE INDEX diagnosis_code ON diagnosis (code);
CREATE INDEX prescription_patient ON prescription (patient_id, status);
CREATE INDEX prescription_appointment ON prescription (appointment_id);
CREATE INDEX prescription_prescriber ON prescription (prescriber_id);
CREATE INDEX prescription_drug ON prescription (drug_id);
CREATE INDEX lab_order_patient ON lab_order (patient_id, ordered_at DESC);
CREATE INDEX lab_order_appointment ON lab_order (appointment_id);
CREATE INDEX lab_order_inbox ON lab_order (ordered_by) WHERE reviewed_at IS NULL;
CREATE UNIQUE INDEX lab_result_order ON lab_result (order_id, test_id);
CREATE INDEX lab_result_test ON lab_result (test_id);
CREATE UNIQUE INDEX invoice_number ON invoice (number);
CREATE UNIQUE INDEX invoice_appointment ON invoice (appointment_id);
CREATE INDEX invoice_patient ON invoice (patient_id);
CREATE INDEX invoice_issued ON invoice (issued_on);
CREATE INDEX invoice_status ON invoice (status, due_on);
CREATE INDEX invoice_line_invoice ON invoice_line (invoice_id);
CREATE INDEX payment_invoice ON payment (invoice_id);
CREATE INDEX note_patient ON note (patient_id, written_at DESC);
CREATE INDEX note_appointment ON note (appointment_id);
CREATE INDEX note_author ON note (author_id);
CREATE INDEX note_words ON note USING gin (to_tsvector('english', body));
CREATE UNIQUE INDEX reminder_appointment ON reminder (appointment_id, channel);
CREATE INDEX reminder_due ON reminder (send_at) WHERE state = 'queued';
CREATE INDEX audit_entity ON audit_event (entity, entity_id);
CREATE INDEX audit_created ON audit_event (created_at);

ALTER TABLE department ADD FOREIGN KEY (clinic_id) REFERENCES clinic;
ALTER TABLE practitioner ADD FOREIGN KEY (department_id) REFERENCES department, ADD FOREIGN KEY (supervisor_id) REFERENCES practitioner;
ALTER TABLE patient ADD FOREIGN KEY (gp_id) REFERENCES practitioner;
ALTER TABLE coverage ADD FOREIGN KEY (patient_id) REFERENCES patient ON DELETE CASCADE, ADD FOREIGN KEY (insurer_id) REFERENCES insurer;
ALTER TABLE allergy ADD FOREIGN KEY (patient_id) REFERENCES patient ON DELETE CASCADE;
ALTER TABLE appointment ADD FOREIGN KEY (patient_id) REFERENCES patient, ADD FOREIGN KEY (practitioner_id) REFERENCES practitioner,
    ADD FOREIGN KEY (clinic_id) REFERENCES clinic;
ALTER TABLE diagnosis ADD FOREIGN KEY (appointment_id) REFERENCES appointment, ADD FOREIGN KEY (patient_id) REFERENCES patient,
    ADD FOREIGN KEY (code) REFERENCES condition_code;
ALTER TABLE prescription ADD FOREIGN KEY (appointment_id) REFERENCES appointment ON DELETE SET NULL,
    ADD FOREIGN KEY (patient_id) REFERENCES patient, ADD FOREIGN KEY (prescriber_id) REFERENCES practitioner,
    ADD FOREIGN KEY (drug_id) REFERENCES drug;
ALTER TABLE lab_order ADD FOREIGN KEY (appointment_id) REFERENCES appointment, ADD FOREIGN KEY (patient_id) REFERENCES patient,
    ADD FOREIGN KEY (ordered_by) REFERENCES practitioner;
ALTER TABLE lab_result ADD FOREIGN KEY (order_id) REFERENCES lab_order ON DELETE CASCADE, ADD FOREIGN KEY (test_id) REFERENCES lab_test;
ALTER TABLE invoice ADD FOREIGN KEY (appointment_id) REFERENCES appointment, ADD FOREIGN KEY (patient_id) REFERENCES patient,
    ADD FOREIGN KEY (clinic_id) REFERENCES clinic, ADD FOREIGN KEY (insurer_id) REFERENCES insurer;
ALTER TABLE invoice_line ADD FOREIGN KEY (invoice_id) REFERENCES invoice ON DELETE CASCADE;
ALTER TABLE payment ADD FOREIGN KEY (invoice_id) REFERENCES invoice;
ALTER TABLE note ADD FOREIGN KEY (appointment_id) REFERENCES appointment, ADD FOREIGN KEY (patient_id) REFERENCES patient,
    ADD FOREIGN KEY (author_id) REFERENCES practitioner;
ALTER TABLE reminder ADD FOREIGN KEY (appointment_id) REFERENCES appointment ON DELETE CASCADE;

CREATE VIEW invoice_balance AS
SELECT i.id, i.number, i.patient_id, i.clinic_id, i.insurer_id, i.status, i.due_on, i.total, i.total - coalesce(sum(p.amount), 0) AS balance
FROM invoice i LEFT JOIN payment p ON p.invoice_id = i.id WHERE i.status <> 'void' GROUP BY i.id;
CREATE VIEW current_medication AS
SELECT r.id, r.patient_id, r.prescriber_id, d.name AS drug, d.drug_class, r.dosage, r.ends_on
FROM prescription r JOIN drug d ON d.id = r.drug_id WHERE r.status = 'active';
CREATE VIEW staff_directory AS
SELECT s.id, s.full_name, s.role, s.languages, d.specialty, c.id AS clinic_id, c.name AS clinic
FROM practitioner s JOIN department d ON d.id = s.department_id JOIN clinic c ON c.id = d.clinic_id WHERE s.is_active;
CREATE FUNCTION age_on(born date, day date) RETURNS int LANGUAGE sql IMMUTABLE
AS $$ SELECT extract(year FROM age(day::timestamp, born::timestamp))::int $$;
CREATE FUNCTION amount_owed(who bigint) RETURNS numeric LANGUAGE sql STABLE
AS $$ SELECT coalesce(sum(balance), 0) FROM invoice_balance WHERE patient_id = who AND status = 'open' $$;
CREATE FUNCTION audit_change() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO audit_event (action, entity, entity_id, details, created_at)
    VALUES (lower(TG_OP), TG_TABLE_NAME, NEW.id, jsonb_build_object('old', to_jsonb(OLD), 'new', to_jsonb(NEW)), now());
    RETURN NULL;
END $$;
CREATE FUNCTION refuse_double_booking() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT 1 FROM appointment a WHERE a.practitioner_id = NEW.practitioner_id AND a.id <> NEW.id AND a.status <> 'cancelled'
        AND a.starts_at < NEW.ends_at AND a.ends_at > NEW.starts_at) THEN
        RAISE EXCEPTION 'practitioner % is busy at %', NEW.practitioner_id, NEW.starts_at;
    END IF;
    RETURN NEW;
END $$;
CREATE FUNCTION flag_result() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    SELECT CASE WHEN NEW.value < t.low THEN 'low' WHEN NEW.value > t.high THEN 'high' END INTO NEW.flag
    FROM lab_test t WHERE t.id = NEW.test_id;
    RETURN NEW;
END $$;
CREATE FUNCTION settle_invoice() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE invoice SET status = 'paid' WHERE id = NEW.invoice_id AND status = 'open'
        AND total <= (SELECT sum(amount) FROM payment WHERE invoice_id = NEW.invoice_id);
    RETURN NULL;
END $$;
CREATE TRIGGER patient_audit AFTER INSERT OR UPDATE ON patient FOR EACH ROW EXECUTE FUNCTION audit_change();
CREATE TRIGGER prescription_audit AFTER INSERT OR UPDATE ON prescription FOR EACH ROW EXECUTE FUNCTION audit_change();
CREATE TRIGGER appointment_clash BEFORE INSERT OR UPDATE OF practitioner_id, starts_at, ends_at ON appointment
FOR EACH ROW EXECUTE FUNCTION refuse_double_booking();
CREATE TRIGGER lab_result_flag BEFORE INSERT OR UPDATE OF value ON lab_result FOR EACH ROW EXECUTE FUNCTION flag_result();
CREATE TRIGGER payment_settles AFTER INSERT ON payment FOR EACH ROW EXECUTE FUNCTION settle_invoice();

SELECT setval('patient_id_seq', max(id)) FROM patient;
SELECT setval('allergy_id_seq', max(id)) FROM allergy;
SELECT setval('appointment_id_seq', max(id)) FROM appointment;
SELECT setval('diagnosis_id_seq', max(id)) FROM diagnosis;
SELECT setval('prescription_id_seq', max(id)) FROM prescription;
SELECT setval('lab_order_id_seq', max(id)) FROM lab_order;
SELECT setval('lab_result_id_seq', max(id)) FROM lab_result;
SELECT setval('invoice_id_seq', max(id)) FROM invoice;
SELECT setval('invoice_line_id_seq', max(id)) FROM invoice_line;
SELECT setval('payment_id_seq', max(id)) FROM payment;
SELECT setval('note_id_seq', max(id)) FROM note;
SELECT setval('reminder_id_seq', max(id)) FROM reminder;
SELECT setval('audit_event_id_seq', max(id)) FROM audit_event;

ANALYZE;
