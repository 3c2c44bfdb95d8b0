SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA messaging_directory;
ALTER SCHEMA messaging_directory OWNER TO relay;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE messaging_directory.dir_devices (
    device_hash bytea NOT NULL,
    device text COLLATE pg_catalog."C",
    person text COLLATE pg_catalog."C",
    label text COLLATE pg_catalog."C",
    kind text COLLATE pg_catalog."C",
    vouch text COLLATE pg_catalog."C",
    hst text COLLATE pg_catalog."C",
    bound_seq bigint,
    unbound_seq bigint
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_devices OWNER TO relay;
CREATE TABLE messaging_directory.dir_epochs (
    epoch bigint NOT NULL,
    ts bigint NOT NULL,
    map_root bytea NOT NULL,
    prev_map_root bytea NOT NULL,
    leaf bytea NOT NULL,
    sth text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_epochs OWNER TO relay;
CREATE TABLE messaging_directory.dir_feed (
    id bigint NOT NULL,
    cursor text COLLATE pg_catalog."C",
    last_ok_at bigint,
    gap_from bigint,
    unauthorized bigint DEFAULT 0 NOT NULL,
    CONSTRAINT dir_feed_id_check CHECK ((id = 1))
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_feed OWNER TO relay;
CREATE TABLE messaging_directory.dir_jelly_keys (
    kid text NOT NULL COLLATE pg_catalog."C",
    x text NOT NULL COLLATE pg_catalog."C",
    nbf bigint,
    retired_at bigint,
    revoked_at bigint,
    checked_at bigint NOT NULL
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_jelly_keys OWNER TO relay;
CREATE TABLE messaging_directory.dir_keys (
    device text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    person text NOT NULL COLLATE pg_catalog."C",
    hash text NOT NULL COLLATE pg_catalog."C",
    stmt text NOT NULL COLLATE pg_catalog."C",
    first_epoch bigint
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_keys OWNER TO relay;
CREATE TABLE messaging_directory.dir_log (
    person text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    hash text NOT NULL COLLATE pg_catalog."C",
    entry text COLLATE pg_catalog."C",
    first_epoch bigint,
    ends bigint,
    value text COLLATE pg_catalog."C",
    map_proof text COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_log OWNER TO relay;
CREATE TABLE messaging_directory.dir_map (
    map_key bytea NOT NULL,
    value bytea NOT NULL,
    edge bytea NOT NULL,
    epoch bigint NOT NULL
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_map OWNER TO relay;
CREATE TABLE messaging_directory.dir_pairs (
    sender text NOT NULL COLLATE pg_catalog."C",
    target text NOT NULL COLLATE pg_catalog."C",
    last_at bigint NOT NULL,
    line_at bigint,
    request_at bigint
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_pairs OWNER TO relay;
CREATE TABLE messaging_directory.dir_persons (
    person text NOT NULL COLLATE pg_catalog."C",
    name text COLLATE pg_catalog."C",
    email text COLLATE pg_catalog."C",
    handle text COLLATE pg_catalog."C",
    org text COLLATE pg_catalog."C",
    discoverable bigint DEFAULT 1 NOT NULL,
    active_at bigint,
    erased_at bigint
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_persons OWNER TO relay;
CREATE TABLE messaging_directory.dir_rotations (
    from_size bigint NOT NULL,
    stmt text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_rotations OWNER TO relay;
CREATE TABLE messaging_directory.dir_terms (
    org text NOT NULL COLLATE pg_catalog."C",
    term text NOT NULL COLLATE pg_catalog."C",
    handle text NOT NULL COLLATE pg_catalog."C",
    person text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_terms OWNER TO relay;
CREATE TABLE messaging_directory.dir_wakes (
    device text NOT NULL COLLATE pg_catalog."C",
    url text NOT NULL COLLATE pg_catalog."C",
    ticket text NOT NULL COLLATE pg_catalog."C",
    agents text NOT NULL COLLATE pg_catalog."C",
    awaiting text NOT NULL COLLATE pg_catalog."C",
    exp bigint NOT NULL,
    next_at bigint NOT NULL,
    presented text NOT NULL COLLATE pg_catalog."C",
    retry_at bigint
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.dir_wakes OWNER TO relay;
CREATE TABLE messaging_directory.lease (
    term bigint NOT NULL,
    renewed_at timestamp with time zone NOT NULL,
    schema bigint NOT NULL
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.lease OWNER TO relay;
CREATE TABLE messaging_directory.meta (
    key text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.meta OWNER TO relay;
CREATE TABLE messaging_directory.presence (
    realm text NOT NULL COLLATE pg_catalog."C",
    machine text NOT NULL COLLATE pg_catalog."C",
    person text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    exp bigint NOT NULL,
    env text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.presence OWNER TO relay;
CREATE TABLE messaging_directory.queue (
    pos bigint NOT NULL,
    realm text NOT NULL COLLATE pg_catalog."C",
    sender text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    recipient text NOT NULL COLLATE pg_catalog."C",
    bytes bigint NOT NULL,
    exp bigint NOT NULL,
    at bigint NOT NULL,
    env text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.queue OWNER TO relay;
CREATE TABLE messaging_directory.seen (
    realm text NOT NULL COLLATE pg_catalog."C",
    sender text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    digest bytea NOT NULL,
    until bigint NOT NULL
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_directory.seen OWNER TO relay;
COPY messaging_directory.dir_devices (device_hash, device, person, label, kind, vouch, hst, bound_seq, unbound_seq) FROM stdin;
\\x37c41b2abb3210eda9e87dbecd12f1ca58ba3d4432d597a8f707f82c3178e4ab	efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88	p_gp6p4ltbkv4r26jxy3uca54zix	desk	laptop	jelly	\N	0	\N
\\x39c91c54bd4dac238f075770ef47703c85ab320afeed188b30ea102c3816f052	TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I	p_r66twxui3fc4o6t4ap5f52a3zw	desk	laptop	jelly	\N	0	\N
\.
COPY messaging_directory.dir_epochs (epoch, ts, map_root, prev_map_root, leaf, sth) FROM stdin;
0	1798315982717	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x2232301e82956f33f003aac2952d4f10cbbc895e637559db9894a64042d360de	{"v":"messaging/1","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","size":1,"root":"IjIwHoKVbzPwA6rClS1PEMu8iV5jdVnbmJSmQELTYN4","ts":1798315982717,"sig":"HgALvyjOEpxkIUqvIrIiR4Z-qt9TfwXnS7ZxPvIpUQcSlb3oxucc-qpXZuiD7cfvtGfaJZ-OoPSUydbdBETyBw"}
1	1798315987719	\\xc80513c038be93a7230d9bc95c8f5e7fc49f2d4601d03ec8c03bcba4d673be73	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x56870ac38e6df49b674c83ad1ca887bfc5695ddffd3818d4cd1228cf50d32781	{"v":"messaging/1","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","size":2,"root":"Rsve9taUewSjKu2RJ76IfEDX1Egqq7QtfwFPXE8ZOwE","ts":1798315987719,"sig":"YbfzN5lHAvR3-OU1aYH_Z8KCISZlERfRFZT44gnFn-fIRN0hDJXioSDFYotSbehYMa6HF37JVmZBQ5_7rBO4BA"}
2	1798315992729	\\x06d5f67ead648dac5c435da55d71d42939a15fd014dcfd79e51fb46c9b945330	\\xc80513c038be93a7230d9bc95c8f5e7fc49f2d4601d03ec8c03bcba4d673be73	\\x5a218fd2172acca03e29ca7f4859ce987744be34ec8cd6c32e95a0a08a41c566	{"v":"messaging/1","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","size":3,"root":"_kbmIMFdrtesLw5SSrDIMz4XxtUAAkTWHCAtc72q9sI","ts":1798315992729,"sig":"LNz9egXcWvaGJgjboR6dPnB7YgBnyrqlCaB6NrpFA0KEgUWSWCixaCxp2e3ToHjWOwiBwovfivIEv5eqgVKUCg"}
3	1798315997730	\\x70dd534d7f6d320edc71fc346c417734a68718c466fa27a4f24f0343a585f1e8	\\x06d5f67ead648dac5c435da55d71d42939a15fd014dcfd79e51fb46c9b945330	\\xa769aa3df49e9d7a2f01807694d5fee4f83c6f81e5d0f4e4e22cff3f52d10b32	{"v":"messaging/1","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","size":4,"root":"ceDB5OxxanbNwz8kzUzWbNgYF3V2oanuSuaE7sozyog","ts":1798315997730,"sig":"zhL7TrvoaphjeZnhbF78MuUTVk8wseUBehmY8SiM5eOwQ9ujfDew4XLAsw9tsoL62GeURwXsWp6FCU2HCisLAw"}
\.
COPY messaging_directory.dir_feed (id, cursor, last_ok_at, gap_from, unauthorized) FROM stdin;
1	0.1	1798315982746	\N	0
\.
COPY messaging_directory.dir_jelly_keys (kid, x, nbf, retired_at, revoked_at, checked_at) FROM stdin;
743d-8024-d3f9	EJLfRL9EHqlrGB_1B3Mk16KLHLlIiR3XUJo_Mw4TQQA	1798315982	\N	\N	1798315987075
\.
COPY messaging_directory.dir_keys (device, seq, person, hash, stmt, first_epoch) FROM stdin;
efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88	1	p_gp6p4ltbkv4r26jxy3uca54zix	xXIfHSrgZhQDg13CpEbuVP56i4w5L_d4sVfuHiDAPnE	{"device":"efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88","enc":"mhZKkiImyfWcMAjyppUQpk9JC6BwyDjOCdqX8f_o_gg","person":"p_gp6p4ltbkv4r26jxy3uca54zix","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","seq":1,"sig":"10ElluNXZrsmkl-fh9r5T4eZ3yp58FIzTSgJp3cewWCz39eFGj2U03mPQXNkBcMG7_UqJr3kUQVTAqSoCx7pCQ","ts":1798315987749,"v":"messaging/1"}	2
TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I	1	p_r66twxui3fc4o6t4ap5f52a3zw	32DszuEQQqWp1GxlNmzcZn_Sy43bEE-gKb06X_PIPog	{"device":"TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I","enc":"KzaUCmHJ_Br4dKNcV1koHqhBi3SbTkwPsa9rde0Ekn8","person":"p_r66twxui3fc4o6t4ap5f52a3zw","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","seq":1,"sig":"-9YW75GtBqWR1Hi2fwvKktkFQ-vUnkREZtG2Rk-xGm9MTKP_ognPp9Byh7tZo2kb5YA8-TIoairm2v0EdVqyAQ","ts":1798315992741,"v":"messaging/1"}	3
\.
COPY messaging_directory.dir_log (person, seq, hash, entry, first_epoch, ends, value, map_proof) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	0	zuHxTzXeYQ26jVZKhy5WGQPtKplK5d2ZeZUjryCIok4	{"authority":{"kind":"jelly","token":"eyJhbGciOiJFZERTQSIsImtpZCI6Ijc0M2QtODAyNC1kM2Y5IiwidHlwIjoiamVsbHktcmVzb3VyY2Urand0In0.eyJhdWQiOiJodHRwOi8vMTI3LjAuMC4xOjgwODAiLCJjbmYiOnsiandrIjp7ImNydiI6IkVkMjU1MTkiLCJrdHkiOiJPS1AiLCJ4IjoiZWZLNUp4bS1ENXRUcHFxMzBnNmpFV2NCN0luYTlnM1lMTnN1enhLSlM4OCJ9fSwiZW1haWwiOiJhbGljZUBleGFtcGxlLm9yZyIsImVtYWlsX3ZlcmlmaWVkIjp0cnVlLCJleHAiOjE3OTgzMTY4ODcsImlhdCI6MTc5ODMxNTk4NywiaXNzIjoiaHR0cDovLzEyNy4wLjAuMTo4MDkwIiwianRpIjoiWFdDZ0pCQTZTV0Uwd0VSUFZwX190QSIsIm5hbWUiOiI8Yj5cdTAwMDAiLCJzcmMiOiJkZXZpY2UiLCJzdWIiOiJhY2NfaHJFckx4Y0FRSDRWU1V1dENUV3lDcFU0WEc0QXE1LWpXMVQwMWlyTmtpSSJ9.GcjPo_8qJz5AkEO7Ej2bk94_hkl_Z_wDJS8MOQhd4-lfyU4_MGUpbk2o8JLGMqBRkyOs0u2rINe5XV7cTp-4Aw"},"by":"efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88","device":"efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88","kind":"laptop","label":"desk","op":"bind","person":"p_gp6p4ltbkv4r26jxy3uca54zix","prev":null,"realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","seq":0,"sig":"vIyaojVTbfA3DBTbNe43ZCyOJe0elyNbDkJu_lXoRfRkqGkslTpkhLsgz0jbqQQk7hjZqvUQfVI-pLEQg2Y4BA","ts":1798315987072,"v":"messaging/1"}	1	1798316887000	{"log":{"seq":0,"hash":"zuHxTzXeYQ26jVZKhy5WGQPtKplK5d2ZeZUjryCIok4"},"keys":[]}	{"bitmap":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA","siblings":[]}
p_r66twxui3fc4o6t4ap5f52a3zw	0	7DkGBmDrH4EV_gTD9p2brnNeotTIiDVRO-7IQAmfQBg	{"authority":{"kind":"jelly","token":"eyJhbGciOiJFZERTQSIsImtpZCI6Ijc0M2QtODAyNC1kM2Y5IiwidHlwIjoiamVsbHktcmVzb3VyY2Urand0In0.eyJhdWQiOiJodHRwOi8vMTI3LjAuMC4xOjgwODAiLCJjbmYiOnsiandrIjp7ImNydiI6IkVkMjU1MTkiLCJrdHkiOiJPS1AiLCJ4IjoiVFFPZUlSd0lfNE4zVVhRbldzSU1ScDNSSlRTUTJETjhqREpsQWo3ZVg1SSJ9fSwiZW1haWwiOiJib2JAZXhhbXBsZS5vcmciLCJlbWFpbF92ZXJpZmllZCI6dHJ1ZSwiZXhwIjoxNzk4MzE2ODkxLCJpYXQiOjE3OTgzMTU5OTEsImlzcyI6Imh0dHA6Ly8xMjcuMC4wLjE6ODA5MCIsImp0aSI6ImMyYzZBYWM0RkgyTi1TT2x0eV9KTXciLCJuYW1lIjoiPGI-XHUwMDAwIiwic3JjIjoiZGV2aWNlIiwic3ViIjoiYWNjX2hoOFd6bkV3NVM0VVE2WW9XOTVIT2Z4UTBPMUl0ME9lUFdlVEJMTm9zY2cifQ.0Zm14B4BAfFPyvvZU1LFR60lKCQoc7mTKPDrDqgyYu4o5cfl71lX4U1Ti2b9hx2mLsH3zrO8lvPVj3Zc2JfsDw"},"by":"TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I","device":"TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I","kind":"laptop","label":"desk","op":"bind","person":"p_r66twxui3fc4o6t4ap5f52a3zw","prev":null,"realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","seq":0,"sig":"fos_4_SNlDSrNphUY5vG2GhGma7P4gRPhjNk4WSZJtb5Nus_oveDzIaaCgVq-Sb4qjiefKst_v0RUuGtyEdlCQ","ts":1798315991133,"v":"messaging/1"}	2	1798316891000	{"log":{"seq":0,"hash":"7DkGBmDrH4EV_gTD9p2brnNeotTIiDVRO-7IQAmfQBg"},"keys":[]}	{"bitmap":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAQ","siblings":["15psnqm1e-C_smro4t3jROG4FtiyIeDclLnFjn9cOww"]}
\.
COPY messaging_directory.dir_map (map_key, value, edge, epoch) FROM stdin;
\\x9c71eafb56af462a1d0a3ac46497ae205571e7af1faf77ab42aabbb868fcd850	\\x5ad43a3a9ab7546838948330940db15736b54916f0cab1dda6b28b0c2dc0ca11	\\x8d4e56a433022f888726e9d876d05213d70d5fce42eb5101320b4e82529cf11d	2
\\xb4662a8faa2df95ee9d839c86c711d0b6c22e0f1bab7f43e266543c52a1b498f	\\xa8df9bee3865f949dd9f932fd1d974d47ee0f625fc8959315481d10cb59a1b40	\\x85651597828c96c7c00dc235c86bdbf56a9e2816f8c8f14e9cbf569c7bab45a5	3
\.
COPY messaging_directory.dir_pairs (sender, target, last_at, line_at, request_at) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	p_r66twxui3fc4o6t4ap5f52a3zw	1798315997772	1798315997772	\N
p_r66twxui3fc4o6t4ap5f52a3zw	p_gp6p4ltbkv4r26jxy3uca54zix	1798315997790	\N	\N
\.
COPY messaging_directory.dir_persons (person, name, email, handle, org, discoverable, active_at, erased_at) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	<b>	alice@example.org	alice	domain:example.org	1	1798315987075	\N
p_r66twxui3fc4o6t4ap5f52a3zw	<b>	bob@example.org	bob	domain:example.org	1	1798315991134	\N
\.
COPY messaging_directory.dir_rotations (from_size, stmt) FROM stdin;
\.
COPY messaging_directory.dir_terms (org, term, handle, person) FROM stdin;
domain:example.org	<b>	alice	p_gp6p4ltbkv4r26jxy3uca54zix
domain:example.org	alice	alice	p_gp6p4ltbkv4r26jxy3uca54zix
domain:example.org	alice@example.org	alice	p_gp6p4ltbkv4r26jxy3uca54zix
domain:example.org	<b>	bob	p_r66twxui3fc4o6t4ap5f52a3zw
domain:example.org	bob	bob	p_r66twxui3fc4o6t4ap5f52a3zw
domain:example.org	bob@example.org	bob	p_r66twxui3fc4o6t4ap5f52a3zw
\.
COPY messaging_directory.dir_wakes (device, url, ticket, agents, awaiting, exp, next_at, presented, retry_at) FROM stdin;
\.
COPY messaging_directory.lease (term, renewed_at, schema) FROM stdin;
1	2026-12-26 20:13:19.896983+00	1
\.
COPY messaging_directory.meta (key, value) FROM stdin;
generation	2
min_reader	1
kind	directory
write_probe	0
relay_id	ws://127.0.0.1:8080
realm	YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo
issuer	http://127.0.0.1:8090
resource	http://127.0.0.1:8080
first_key	XPUUQuyPCHpw735CgrTqqY7ydq8SNejI-azFYDnn2p0
org_domains	["example.org"]
\.
COPY messaging_directory.presence (realm, machine, person, seq, exp, env) FROM stdin;
YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo	TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I	p_r66twxui3fc4o6t4ap5f52a3zw	1798315997822	1798920797822	{"anchor":{"kind":"epoch","root":"ceDB5OxxanbNwz8kzUzWbNgYF3V2oanuSuaE7sozyog","size":4},"body":{"features":["tasks"],"label":"desk","seq":1798315997822,"sessions":[]},"enc":"none","exp":1798920797822,"from":{"device":"TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I","person":"p_r66twxui3fc4o6t4ap5f52a3zw"},"id":"01MASZRYKY7GCHFNGXGQQ1P12Y","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","sig":"XcfVU00KbgwMRhSX9o1eNFWc4Ns5hhAYIyjgXkwMxnFnY4cT0_MwsUkkHbysTCTVaQ-uRDJ0QZsJq9oeYGN-AA","to":{"team":true},"ts":1798315997822,"type":"presence","v":"messaging/1"}
YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo	efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88	p_gp6p4ltbkv4r26jxy3uca54zix	1798315999893	1798920799893	{"anchor":{"kind":"epoch","root":"ceDB5OxxanbNwz8kzUzWbNgYF3V2oanuSuaE7sozyog","size":4},"body":{"features":["tasks"],"label":"desk","seq":1798315999893,"sessions":[]},"enc":"none","exp":1798920799893,"from":{"device":"efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88","person":"p_gp6p4ltbkv4r26jxy3uca54zix"},"id":"01MASZS0MN3NTW3PBQBMMN84SH","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","sig":"XD26V1kOMbyBqoShn0SKPADVPTX8MhvDO7DxiTCVUV7u_aJlehku-ohX9lH_E0J5Exmbcrtb1u76xyqEM_VhDg","to":{"team":true},"ts":1798315999893,"type":"presence","v":"messaging/1"}
\.
COPY messaging_directory.queue (pos, realm, sender, id, recipient, bytes, exp, at, env) FROM stdin;
3	YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo	efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88	01MASZRYN3XAS8XHMQQM5ZYFYC	TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I	882	1798920797859	1798315997862	{"anchor":{"kind":"epoch","root":"ceDB5OxxanbNwz8kzUzWbNgYF3V2oanuSuaE7sozyog","size":4},"body":"5h9GquZ3TUct9Hz-Lyf82PkJ6S6fgna2WE9VhmSJy0MHBvF4jWrABK1GnKWsldq96jtm1p00X5pKM08sd3U_oPRljk6Q3YbQtahkZf0huzsei1tbe2L_xr0pZ_9OIb8KDQDs47LeviydgTaAOHMIikK305U5PV9jnHuPxxhc8lMouMybwa6fs3kaeLsr0X2GU0ii5w","class":"contact","enc":"x25519-aes256gcm","epk":"i9B5z9WJIGVm3bbgxKW2G2d5bQ45l-YCHejHnYO6608","exp":1798920797859,"from":{"device":"efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88","person":"p_gp6p4ltbkv4r26jxy3uca54zix"},"id":"01MASZRYN3XAS8XHMQQM5ZYFYC","nonce":"WaQHqzIo93_8x4Xd","realm":"YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo","sig":"pBETOwClZfSbhM7mqekyUH3KDyhei5_tBmRY6ELVmYjBooGD9SJXIWUNIPFL-9VdFTAWUyK6Epkop_ArZFSDAQ","to":{"device":"TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I","person":"p_r66twxui3fc4o6t4ap5f52a3zw"},"ts":1798315997859,"type":"message","v":"messaging/1"}
\.
COPY messaging_directory.seen (realm, sender, id, digest, until) FROM stdin;
YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo	efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88	01MASZRYJA4EMM924TZ0708AA5	\\x56d6ed142d8a127febaf1df84b055190352759ba8912f5b43f981c34dc58fa6a	1798921097770
YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo	TQOeIRwI_4N3UXQnWsIMRp3RJTSQ2DN8jDJlAj7eX5I	01MASZRYJP7NRE45F1ESZX9F98	\\x1a7b4c864635abf56cca71bf023db56bb25dc36c647f2639977a15cd86173e5e	1798921097782
YKDEYiE5Y616crQPMoEsp4PU-e86_llyUNIVmJw8tJo	efK5Jxm-D5tTpqq30g6jEWcB7Ina9g3YLNsuzxKJS88	01MASZRYN3XAS8XHMQQM5ZYFYC	\\xacb297baf99f471fc9f77f4b1a4eb6e4d75aa0aa2ad1cd04d3a8cbc7b2a479df	1798921097859
\.
ALTER TABLE ONLY messaging_directory.dir_devices
    ADD CONSTRAINT dir_devices_pkey PRIMARY KEY (device_hash);
ALTER TABLE ONLY messaging_directory.dir_epochs
    ADD CONSTRAINT dir_epochs_pkey PRIMARY KEY (epoch);
ALTER TABLE ONLY messaging_directory.dir_feed
    ADD CONSTRAINT dir_feed_pkey PRIMARY KEY (id);
ALTER TABLE ONLY messaging_directory.dir_jelly_keys
    ADD CONSTRAINT dir_jelly_keys_pkey PRIMARY KEY (kid);
ALTER TABLE ONLY messaging_directory.dir_keys
    ADD CONSTRAINT dir_keys_pkey PRIMARY KEY (device, seq);
ALTER TABLE ONLY messaging_directory.dir_log
    ADD CONSTRAINT dir_log_pkey PRIMARY KEY (person, seq);
ALTER TABLE ONLY messaging_directory.dir_map
    ADD CONSTRAINT dir_map_pkey PRIMARY KEY (map_key);
ALTER TABLE ONLY messaging_directory.dir_pairs
    ADD CONSTRAINT dir_pairs_pkey PRIMARY KEY (sender, target);
ALTER TABLE ONLY messaging_directory.dir_persons
    ADD CONSTRAINT dir_persons_pkey PRIMARY KEY (person);
ALTER TABLE ONLY messaging_directory.dir_rotations
    ADD CONSTRAINT dir_rotations_pkey PRIMARY KEY (from_size);
ALTER TABLE ONLY messaging_directory.dir_terms
    ADD CONSTRAINT dir_terms_pkey PRIMARY KEY (org, term, handle, person);
ALTER TABLE ONLY messaging_directory.dir_wakes
    ADD CONSTRAINT dir_wakes_pkey PRIMARY KEY (device);
ALTER TABLE ONLY messaging_directory.meta
    ADD CONSTRAINT meta_pkey PRIMARY KEY (key);
ALTER TABLE ONLY messaging_directory.presence
    ADD CONSTRAINT presence_pkey PRIMARY KEY (realm, machine);
ALTER TABLE ONLY messaging_directory.queue
    ADD CONSTRAINT queue_pkey PRIMARY KEY (pos);
ALTER TABLE ONLY messaging_directory.seen
    ADD CONSTRAINT seen_pkey PRIMARY KEY (id, sender, realm);
CREATE INDEX dir_devices_of ON messaging_directory.dir_devices USING btree (person);
CREATE INDEX dir_keys_of ON messaging_directory.dir_keys USING btree (person);
CREATE INDEX dir_keys_waiting ON messaging_directory.dir_keys USING btree (person) WHERE (first_epoch IS NULL);
CREATE INDEX dir_log_waiting ON messaging_directory.dir_log USING btree (person) WHERE (first_epoch IS NULL);
CREATE INDEX dir_pairs_last ON messaging_directory.dir_pairs USING btree (last_at);
CREATE INDEX dir_pairs_target ON messaging_directory.dir_pairs USING btree (target);
CREATE INDEX dir_persons_email ON messaging_directory.dir_persons USING btree (email);
CREATE INDEX dir_persons_erased ON messaging_directory.dir_persons USING btree (person) WHERE (erased_at IS NOT NULL);
CREATE INDEX dir_persons_handle ON messaging_directory.dir_persons USING btree (org, handle, person);
CREATE INDEX dir_terms_person ON messaging_directory.dir_terms USING btree (person);
CREATE INDEX dir_wakes_retry ON messaging_directory.dir_wakes USING btree (retry_at, device) WHERE (retry_at IS NOT NULL);
CREATE INDEX queue_exp ON messaging_directory.queue USING btree (exp);
CREATE INDEX queue_from ON messaging_directory.queue USING btree (realm, sender);
CREATE INDEX queue_to ON messaging_directory.queue USING btree (realm, recipient, sender, pos);
CREATE INDEX seen_until ON messaging_directory.seen USING btree (until);
