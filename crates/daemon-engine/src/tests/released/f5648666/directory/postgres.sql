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
ALTER TABLE ONLY messaging_directory.lease REPLICA IDENTITY FULL;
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
\\x503608b8302636eb2b6c6a31e3f777506503d8df3ff1d9c62a642ffa20d29814	pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4	p_gp6p4ltbkv4r26jxy3uca54zix	desk	laptop	jelly	\N	0	\N
\\xee87dd40043a70f1b4c1ba3f55232331b7a4fa3aba6effae4c4a76508972ae0e	zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak	p_r66twxui3fc4o6t4ap5f52a3zw	desk	laptop	jelly	\N	0	\N
\.
COPY messaging_directory.dir_epochs (epoch, ts, map_root, prev_map_root, leaf, sth) FROM stdin;
0	1798500186572	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x90767bc69eb13af8ae5664525d2a801cb9836eb9c69a0fd9283b4c5fcc66692b	{"v":"messaging/1","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","size":1,"root":"kHZ7xp6xOviuVmRSXSqAHLmDbrnGmg_ZKDtMX8xmaSs","ts":1798500186572,"sig":"a_3ULGngzEjUsDdkGg1PAaV--vgOJk1_a3C8kH74Mm79CFOXOB-VIr20Z_7eCGjm7bn7Z4YFHgpLXH2Cru3XBw"}
1	1798500193282	\\x0ae3926b6c1364394efdc9af3abb19acafd395e8308a5dad2f2a8bc6426d77a7	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x0af72d15fe19e7cedadf0daa670db28dea07db1fb6bda04f01fcba0a856062a3	{"v":"messaging/1","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","size":2,"root":"sZipPS3G7i031DYH_vDqpGSN8bZ41Uum1HsjXrNPQCA","ts":1798500193282,"sig":"ks3yU9_tN7QFuWAMmdhxDZ2p47mKQ8CKph5MSdw4sGbzk8htGIF_S65FsTbZTBQ8ES26205GXm_jn7sC6QvJBA"}
2	1798500198322	\\xb2359b4ec0af6d5646d8967f0182215a7493b34bb1d2209dd78bf67ea4eed406	\\x0ae3926b6c1364394efdc9af3abb19acafd395e8308a5dad2f2a8bc6426d77a7	\\x6cf26994f3d75fa46f5c15c95b8d811c6f8b956569150dbf28d9bdd69bd6e5f0	{"v":"messaging/1","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","size":3,"root":"ce3Kicvr8onaQlwfBnOiD0h5GTS8iEnQ6kBtzwOKT9Y","ts":1798500198322,"sig":"xFVym5APhxEjogvJfRg1yM_uvAhjCy-0uVy5f1CjgVB__hZxfSJBFOcH89nMsz8m8_l5JUGMKPv0zRRlaD1WAg"}
3	1798500204622	\\x625ef7df8bf5556fa004b9d17185d699896255ae9cfc19a28dff7d20dbd99509	\\xb2359b4ec0af6d5646d8967f0182215a7493b34bb1d2209dd78bf67ea4eed406	\\xe5423799fe1bda0ac51bcd956e13a077cf2c6d8e28b5751566119a9606a83b12	{"v":"messaging/1","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","size":4,"root":"Lp7rQqrz7324w6gK2t_u-0z817IPc-6I3u0rfkzpgp4","ts":1798500204622,"sig":"sDqbbdlisMvv8cd6tWnexfrgW_MQv4TF0PgvyWc4gRrYOXQoaiRJ6E64-wFF77Iz3xJuKi4BS9KcZGJ5AYSZDw"}
4	1798500209669	\\x7387e9a75dcd6baa22541fba7a79834816b3661b2654af13b5f9517c1bd3303d	\\x625ef7df8bf5556fa004b9d17185d699896255ae9cfc19a28dff7d20dbd99509	\\xd84b11f974ce6756782c52c299b6948df44075781097c8f1a3defc6c55c1393a	{"v":"messaging/1","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","size":5,"root":"AUSsCqRbGNEfB2ryuyUCAv0NiuXxrKBdA5wB1AV6gJw","ts":1798500209669,"sig":"28M6WhKeMjTdsUlp0UHD4i8iNpDmdc5saYaZXJ8ukaapsXpP9b2O4igdJnb7G4ONAo7ntSNEYqQddiw59lSgCg"}
\.
COPY messaging_directory.dir_feed (id, cursor, last_ok_at, gap_from, unauthorized) FROM stdin;
1	0.2.nkZq7UWhdieNCFCSn7VazwpYQL_9RB3nXKB7yNn0mJg	1798500206666	\N	0
\.
COPY messaging_directory.dir_jelly_keys (kid, x, nbf, retired_at, revoked_at, checked_at) FROM stdin;
2a3e-0e04-0d2d	z-nFkLTWU2wzULnAkeq-7BZycVa4dauGp3i3Lh9wMoc	1798500186	\N	\N	1798500193281
\.
COPY messaging_directory.dir_keys (device, seq, person, hash, stmt, first_epoch) FROM stdin;
pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4	1	p_gp6p4ltbkv4r26jxy3uca54zix	5Q2udIYeCOiQUPiEfPhu0i4UEI_haEsWndYv8seSaZ8	{"device":"pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4","enc":"L-zFbpZXVpQkDjwuAOuPbZM75mpuEiipr4qU22m4JGo","person":"p_gp6p4ltbkv4r26jxy3uca54zix","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","seq":1,"sig":"Y5p5gXQKc3JLz1fJBJv5IDtd036wMroUsC2hKOk7pTOm0VFbaYNaCldPxqEqrPLoiKGFUFS2d21JgOykwUD9DA","ts":1798500193387,"v":"messaging/1"}	2
zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak	1	p_r66twxui3fc4o6t4ap5f52a3zw	9elu_MHeQ1FBQPF_m3wqJk1idy_063eV0-we38YZaaE	{"device":"zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak","enc":"BagvxRf5BFmHzfjCCBVxtpUu2aZQt34LL06gqmy-aEs","person":"p_r66twxui3fc4o6t4ap5f52a3zw","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","seq":1,"sig":"NeaMy01lzhGBkpbTi8QPTDTVwVfNjGl6M5TKE-ZkIuwwPC5-QPmZeGQBnjK-H7ozLYIPk_Rgt-3ALWz9e_7xCw","ts":1798500204742,"v":"messaging/1"}	4
\.
COPY messaging_directory.dir_log (person, seq, hash, entry, first_epoch, ends, value, map_proof) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	0	SvLJTXlR5tRezBZZCP8-FVwaBvi_AA2qsVRyF3TsKg0	{"authority":{"kind":"jelly","token":"eyJhbGciOiJFZERTQSIsImtpZCI6IjJhM2UtMGUwNC0wZDJkIiwidHlwIjoiamVsbHktcmVzb3VyY2Urand0In0.eyJhdWQiOiJodHRwOi8vMTI3LjAuMC4xOjgwODAiLCJjbmYiOnsiandrIjp7ImNydiI6IkVkMjU1MTkiLCJrdHkiOiJPS1AiLCJ4IjoicEVzQXM2eEhQTnJmREJ4S0NYb1haOEFfd0JXWnkzdU9zSW9oT2R3eDBpNCJ9fSwiZW1haWwiOiJhbGljZUBleGFtcGxlLm9yZyIsImVtYWlsX3ZlcmlmaWVkIjp0cnVlLCJleHAiOjE3OTg1MDEwOTMsImlhdCI6MTc5ODUwMDE5MywiaXNzIjoiaHR0cDovLzEyNy4wLjAuMTo4MDkwIiwianRpIjoiZklVa2RHS1c0VTduZk95QzJtanZudyIsIm5hbWUiOiI8Yj5cdTAwMDAiLCJzcmMiOiJkZXZpY2UiLCJzdWIiOiJhY2NfaHJFckx4Y0FRSDRWU1V1dENUV3lDcFU0WEc0QXE1LWpXMVQwMWlyTmtpSSJ9.JscXqpvFrutyKM5rvWzWueL5vQUJYlqLSZkgT6V6uFsAFB06WRXnUaMF0oqg7LXIfcDyytRDy9Z9ZECPVKcgBA"},"by":"pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4","device":"pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4","kind":"laptop","label":"desk","op":"bind","person":"p_gp6p4ltbkv4r26jxy3uca54zix","prev":null,"realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","seq":0,"sig":"npjAgX6W1drv3DNlf4kTnmbBr3pAnWk0hqUAbYjhhEhJ_R55ekixtgIoMz5Rj0Ax3jCk8z05lsfS7K6l0eZnDQ","ts":1798500193266,"v":"messaging/1"}	1	1798501093000	{"log":{"seq":0,"hash":"SvLJTXlR5tRezBZZCP8-FVwaBvi_AA2qsVRyF3TsKg0"},"keys":[]}	{"bitmap":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA","siblings":[]}
p_r66twxui3fc4o6t4ap5f52a3zw	0	DjlRuBHjkEhKYErnmOkmIcv3wHxqpCICPsXNPH-a6bk	{"authority":{"kind":"jelly","token":"eyJhbGciOiJFZERTQSIsImtpZCI6IjJhM2UtMGUwNC0wZDJkIiwidHlwIjoiamVsbHktcmVzb3VyY2Urand0In0.eyJhdWQiOiJodHRwOi8vMTI3LjAuMC4xOjgwODAiLCJjbmYiOnsiandrIjp7ImNydiI6IkVkMjU1MTkiLCJrdHkiOiJPS1AiLCJ4IjoienpBTVY5M0dCOEtBRTVLaUw3OFd2eWJBUElvcS1wWG5MVm44UzVxRzRBayJ9fSwiZW1haWwiOiJib2JAZXhhbXBsZS5vcmciLCJlbWFpbF92ZXJpZmllZCI6dHJ1ZSwiZXhwIjoxNzk4NTAxMTA0LCJpYXQiOjE3OTg1MDAyMDQsImlzcyI6Imh0dHA6Ly8xMjcuMC4wLjE6ODA5MCIsImp0aSI6Im9MRlh1STRSZGxRQ1M0Y0hrbUdSblEiLCJuYW1lIjoiPGI-XHUwMDAwIiwic3JjIjoiZGV2aWNlIiwic3ViIjoiYWNjX2hoOFd6bkV3NVM0VVE2WW9XOTVIT2Z4UTBPMUl0ME9lUFdlVEJMTm9zY2cifQ.QW5GWv_yRBQI8N-OqvwqUyMJhP6EBUCQktrb4ehINpNcZyknSLbXxllYhLpJqSkPrABJkHmrrjtHUFiAqQf4Aw"},"by":"zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak","device":"zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak","kind":"laptop","label":"desk","op":"bind","person":"p_r66twxui3fc4o6t4ap5f52a3zw","prev":null,"realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","seq":0,"sig":"PuEpKKO8-gRQ2OJI1IXmNB3xdiWha4BHRNnwvJM55FpHJ_xaf-AIqx9Ca-iiRxOLaczDuMI0zOHjsMHXDxnACg","ts":1798500204617,"v":"messaging/1"}	3	1798501104000	{"log":{"seq":0,"hash":"DjlRuBHjkEhKYErnmOkmIcv3wHxqpCICPsXNPH-a6bk"},"keys":[]}	{"bitmap":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAQ","siblings":["TBZp3INVeuSegTSBbIBtOjPR1ET6B1CN1qdA3kImsaU"]}
\.
COPY messaging_directory.dir_map (map_key, value, edge, epoch) FROM stdin;
\\x9c71eafb56af462a1d0a3ac46497ae205571e7af1faf77ab42aabbb868fcd850	\\x12dc1e6d7b52bdee1070732bac465e15a254fd9659696fd20410f15594e69846	\\x5eca77b1f807c70a8ef147aac0c6332f918529d2a36e3f5fd2b7b18bd6c029e3	3
\\xb4662a8faa2df95ee9d839c86c711d0b6c22e0f1bab7f43e266543c52a1b498f	\\x226f4fb8602bedeaa4453941462adc91fd119ff0983c6ad7e5a33453f050b599	\\xebcb20c9c5260b261601756f692a9d09afa06a9a6a5f12281690034a110cc2fa	4
\.
COPY messaging_directory.dir_pairs (sender, target, last_at, line_at, request_at) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	p_r66twxui3fc4o6t4ap5f52a3zw	1798500209934	1798500209934	\N
p_r66twxui3fc4o6t4ap5f52a3zw	p_gp6p4ltbkv4r26jxy3uca54zix	1798500210002	\N	\N
\.
COPY messaging_directory.dir_persons (person, name, email, handle, org, discoverable, active_at, erased_at) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	<b>	alice@example.org	alice	domain:example.org	1	1798500193282	\N
p_r66twxui3fc4o6t4ap5f52a3zw	<b>	bob@example.org	bob	domain:example.org	1	1798500204622	\N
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
1	2026-12-28 23:23:32.343155+00	1
\.
COPY messaging_directory.meta (key, value) FROM stdin;
generation	2
min_reader	1
kind	directory
write_probe	0
relay_id	ws://127.0.0.1:8080
realm	ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk
issuer	http://127.0.0.1:8090
resource	http://127.0.0.1:8080
first_key	uWPaOtQv0gu8eIavurM99W_OVwMQj3CS7cnVBbUqidc
org_domains	["example.org"]
suspended:p_p2uufaygtgz7spm5p5rnj3d5i6	
feed_poll_ms	20000
\.
COPY messaging_directory.presence (realm, machine, person, seq, exp, env) FROM stdin;
ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk	zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak	p_r66twxui3fc4o6t4ap5f52a3zw	1798500210147	1799105010147	{"anchor":{"kind":"epoch","root":"AUSsCqRbGNEfB2ryuyUCAv0NiuXxrKBdA5wB1AV6gJw","size":5},"body":{"features":["tasks","approvals"],"label":"desk","seq":1798500210147,"sessions":[]},"enc":"none","exp":1799105010147,"from":{"device":"zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak","person":"p_r66twxui3fc4o6t4ap5f52a3zw"},"id":"01MAZFENF36E66WZ9BS0NCB0E8","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","sig":"xJgMHY5Q4V4PIjdUKSgLJo2Wg44nNQ_kKc1G7UZPjNviRGevG-qnicLuGGVca6JkwJbc7gSl7tWDyYic5RvlDQ","to":{"team":true},"ts":1798500210147,"type":"presence","v":"messaging/1"}
ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk	pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4	p_gp6p4ltbkv4r26jxy3uca54zix	1798500212326	1799105012326	{"anchor":{"kind":"epoch","root":"AUSsCqRbGNEfB2ryuyUCAv0NiuXxrKBdA5wB1AV6gJw","size":5},"body":{"features":["tasks","approvals"],"label":"desk","seq":1798500212326,"sessions":[]},"enc":"none","exp":1799105012326,"from":{"device":"pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4","person":"p_gp6p4ltbkv4r26jxy3uca54zix"},"id":"01MAZFEQK6FP03YPA843FRPT8V","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","sig":"LzGI4HmWVxXbFtoZis9TGyE9mZM2sBoW49xhzPJ5JqU3h7K3bXqnim7XwFEL7shktAelVNHGB7IJMgF1rlo6AA","to":{"team":true},"ts":1798500212326,"type":"presence","v":"messaging/1"}
\.
COPY messaging_directory.queue (pos, realm, sender, id, recipient, bytes, exp, at, env) FROM stdin;
3	ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk	pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4	01MAZFENJA7RR2M6DMQBXCANGB	zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak	882	1799105010250	1798500210263	{"anchor":{"kind":"epoch","root":"AUSsCqRbGNEfB2ryuyUCAv0NiuXxrKBdA5wB1AV6gJw","size":5},"body":"DoDIvFwQdUaYI_kCX55uXp-2lL5mlhGcrKQh7p4eeP0Cx-SoJeXELRi_UBAcZBcCnxhx41FgoLbkmmzEexGNtTdh36O_XceAththqEhsINSqsuIa6YXGrgWqLXfLDbMXqJL1aKumUDBskwrl6atWR4qqhEgorBvXffWhfFitODRKRboREBp0RLIKlPYqjgnRzmSipw","class":"contact","enc":"x25519-aes256gcm","epk":"ThERga-OMdUk-IX-t5yGkuR8igtV4Y_5QKw_Hef4CXo","exp":1799105010250,"from":{"device":"pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4","person":"p_gp6p4ltbkv4r26jxy3uca54zix"},"id":"01MAZFENJA7RR2M6DMQBXCANGB","nonce":"9HOzvQ3Dw8Lrnitg","realm":"ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk","sig":"PUo6s-tkWL8vua-i9_IUunwbHGvMF4Nra-5vngBiSnlAtS_KFZNMghBWIqM8TFt7T_QSeM3eR7VVJUs7nS7jDQ","to":{"device":"zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak","person":"p_r66twxui3fc4o6t4ap5f52a3zw"},"ts":1798500210250,"type":"message","v":"messaging/1"}
\.
COPY messaging_directory.seen (realm, sender, id, digest, until) FROM stdin;
ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk	pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4	01MAZFEN81HBZZT7ET6BCHYJP9	\\xcdddd25de67118c11a84476537e8cdff1be28dea21508a4fc20c7a94f0f5459d	1799105309921
ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk	zzAMV93GB8KAE5KiL78WvybAPIoq-pXnLVn8S5qG4Ak	01MAZFENA3N7P9JHTD2RKZF288	\\x7031cc9f48f4034482b9faf86164cfa30e9c21c463d31d56de7c187725401f26	1799105309987
ZSI3BoYE5BgEOPJP9-c9Q61i56khwBrXpn3SlXl-7Kk	pEsAs6xHPNrfDBxKCXoXZ8A_wBWZy3uOsIohOdwx0i4	01MAZFENJA7RR2M6DMQBXCANGB	\\x138f8360493b199a9754ac2557ef9611b2885d5f6b77ffeaea37a23b56f79294	1799105310250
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
