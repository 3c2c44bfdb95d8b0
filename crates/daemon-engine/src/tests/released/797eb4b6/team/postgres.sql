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
CREATE SCHEMA messaging_team;
ALTER SCHEMA messaging_team OWNER TO relay;
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE messaging_team.lease (
    term bigint NOT NULL,
    renewed_at timestamp with time zone NOT NULL,
    schema bigint NOT NULL
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_team.lease OWNER TO relay;
CREATE TABLE messaging_team.meta (
    key text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_team.meta OWNER TO relay;
CREATE TABLE messaging_team.presence (
    realm text NOT NULL COLLATE pg_catalog."C",
    machine text NOT NULL COLLATE pg_catalog."C",
    person text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    exp bigint NOT NULL,
    env text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_team.presence OWNER TO relay;
CREATE TABLE messaging_team.queue (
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
ALTER TABLE messaging_team.queue OWNER TO relay;
CREATE TABLE messaging_team.roster (
    team text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    hash text NOT NULL COLLATE pg_catalog."C",
    entry text NOT NULL COLLATE pg_catalog."C"
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_team.roster OWNER TO relay;
CREATE TABLE messaging_team.seen (
    realm text NOT NULL COLLATE pg_catalog."C",
    sender text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    digest bytea NOT NULL,
    until bigint NOT NULL
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_team.seen OWNER TO relay;
CREATE TABLE messaging_team.teams (
    team text NOT NULL COLLATE pg_catalog."C",
    seq bigint NOT NULL,
    hash text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL
)
WITH (toast_tuple_target='8160');
ALTER TABLE messaging_team.teams OWNER TO relay;
COPY messaging_team.lease (term, renewed_at, schema) FROM stdin;
1	2026-12-26 20:14:45.239557+00	1
\.
COPY messaging_team.meta (key, value) FROM stdin;
generation	2
min_reader	1
kind	team
write_probe	0
relay_id	ws://127.0.0.1:8080
\.
COPY messaging_team.presence (realm, machine, person, seq, exp, env) FROM stdin;
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	alice	1798316077860	1798920877860	{"anchor":{"hash":"BkKiAeqT2fZi4zZqd7R1iXkscuYYcp_cgx8dktqW8cc","kind":"roster","seq":2},"body":{"features":["tasks"],"label":"laptop","seq":1798316077860,"sessions":[{"agent":"cli","client":"cli","since":1798316075942,"state":"idle","tier":"pull"}]},"enc":"none","exp":1798920877860,"from":{"device":"nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU","person":"alice"},"id":"01MASZVCS4QD5E5BGFWY4XQ2XM","realm":"O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak","sig":"Tz3QJr0TlxpW3mblF044iYyh5H6VKOwi6oGINxUW-N63D27hoP-95xlHYbc0lInJhPSf5os-tsXpaqOWBuGPCQ","to":{"team":true},"ts":1798316077860,"type":"presence","v":"messaging/1"}
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	bob	1798316081912	1798920881912	{"anchor":{"hash":"BkKiAeqT2fZi4zZqd7R1iXkscuYYcp_cgx8dktqW8cc","kind":"roster","seq":2},"body":{"features":["tasks"],"label":"desk","seq":1798316081912,"sessions":[{"agent":"db","client":"cli","since":1798316076002,"state":"idle","tier":"pull"},{"agent":"cli","client":"cli","since":1798316075983,"state":"idle","tier":"pull"},{"agent":"api","client":"mcp","kept":true,"since":1798316079975,"state":"idle","tier":"pull"}]},"enc":"none","exp":1798920881912,"from":{"device":"Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY","person":"bob"},"id":"01MASZVGQRYCY7B6WNVK6BCA42","realm":"O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak","sig":"6oMQIa5kzgmdd4SOxiRf2RZFyuDHf-Fz4uztePoPleDtrJMAn3ZsmVx69MPFKD9ZVRLUPuFQm2S2HoZ-e_1-AA","to":{"team":true},"ts":1798316081912,"type":"presence","v":"messaging/1"}
\.
COPY messaging_team.queue (pos, realm, sender, id, recipient, bytes, exp, at, env) FROM stdin;
20	O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVJ10ZNZBXHJS583H725Q	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	834	1798920883232	1798316083234	{"anchor":{"hash":"BkKiAeqT2fZi4zZqd7R1iXkscuYYcp_cgx8dktqW8cc","kind":"roster","seq":2},"body":"NKbKBuhz9--Xjj5kR_-QnoL9MDCDFkpytb7nJJISOE743ouJpMmxhb24BKjT_w6jHiB7BD529hhyd-T_z6h8gaAENozb6nC1Zd5_dupi6UjX8_0jNZxw6K5DXHMPhanT1R8cH8q1bLnuIEg0RZR38TG5ZQGqzkCQCxGYqtO1vhFU4AtTvNG6YWI1eQYd8DPGhB2pxg","class":"contact","enc":"x25519-aes256gcm","epk":"dWgylONHaUXHwRa1bMXQvdMi0Bi0gnJ5KvQZH4zO_Vs","exp":1798920883232,"from":{"device":"nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU","person":"alice"},"id":"01MASZVJ10ZNZBXHJS583H725Q","nonce":"8TMn-m12awbHc5cb","realm":"O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak","sig":"v_KUTzhuFksOkcTDKUmwLOlYIGFuWnKndHmdBOYoV0b1RcoOucFMwB5Hn6hrGlC2KZB6fRJKxj9W5QtzV8JYCA","to":{"device":"Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY","person":"bob"},"ts":1798316083232,"type":"message","v":"messaging/1"}
\.
COPY messaging_team.roster (team, seq, hash, entry) FROM stdin;
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	0	O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	{"by":"nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU","founder":{"enc":"GosIqto33HE6CNtGkw4asxF2LVDAPRGtMVwayieNeXQ","label":"laptop","machine":"nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU","person":"alice","role":"admin"},"name":"demo","op":"genesis","prev":null,"seq":0,"sig":"GAKRp9XMatM2J9KFBDnOCVzgckNK3gKov6GD_eDvu3_sltdx8txdJSKl2it5lijVYPY-yDXO8_g4bzuYrM86DQ","ts":1798316075835,"v":"messaging/1"}
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	1	JeZ503caHLWEXcxfFSGkjwPbPdZ1Xaere4eYqoQFojo	{"by":"nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU","expires":1798402475872,"inviteId":"01MASZVAV0CFRDWVYY7S3HWS5P","invitePub":"xts2d1pRDdlh7v69BcsxJ3jzakRX-JgnfktegjcQxUU","op":"invite.create","person":"bob","prev":"O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak","seq":1,"sig":"yEnpYNUxz4gaw67o_7K9ddStRvz7UBfb8tWGIbSi02BWzXplSQpU4QO3QX5W7o8d5XdmxGLxsPD31GM7obQyCw","team":"O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak","ts":1798316075872,"v":"messaging/1"}
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	2	BkKiAeqT2fZi4zZqd7R1iXkscuYYcp_cgx8dktqW8cc	{"by":"Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY","inviteId":"01MASZVAV0CFRDWVYY7S3HWS5P","member":{"enc":"DdeDZIn84QOQA0y2EoBRGHgxik8YxX_pc5jUaaWJzBo","label":"desk","machine":"Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY","person":"bob","role":"member"},"op":"invite.redeem","prev":"JeZ503caHLWEXcxfFSGkjwPbPdZ1Xaere4eYqoQFojo","proof":"gkwjUmsKW8NGADxB-OJs6CFRemmN9YkAA9WD4nPFh6i3Eus6kB8q0aHsAjDQYYufeTOWk6-Jh3iFjRSGtRSrCg","seq":2,"sig":"2ZS3J8ukXti7gb92bftO1t8vQQUKqlxJMTtjOyMBg9BTPwGvaEw2yoLoTRfCANVbR_QQD5OIBnejJyzxm9-NCQ","team":"O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak","ts":1798316075898,"v":"messaging/1"}
\.
COPY messaging_team.seen (realm, sender, id, digest, until) FROM stdin;
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVAWMKHRA8GBJDZ6DBR6R	\\x997337133af4c7a8b28a4ccb41a6af0ed74f50d13f6baadb474cf0337eeff188	1798921175924
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVAXVP8YV2XPBD6YXRJDH	\\x0170db01a0378667b4a7bb84484ecaea4d39c12bb7aca5994a2762351a3daaca	1798921175963
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVAZMHCGSMXG3N9TPB7MM	\\xc7d2a6d2c9c109a9788b7a7f481a7e3a0148da9a2be8289219b93e61dfcd1afe	1798921176020
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVAZZZTN2WKQ70AF84Q3M	\\xa64fddedd617f6c0450e763af2a97926850269cb6065eaa9ad8c470143565d17	1798921176031
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVB07DM64BRA9P9ADT8QZ	\\x2022aff3b8a42aab92c7dfcfdfeac53d64b167d6d07ceaf80009dac8d709c752	1798921176039
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVB0EZSEQ61G5SGYYVYVQ	\\x024c9d12579977329dae44dc345c8f7b0a0e3f159afdc2a98979c11429fd182f	1798921176046
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVB0RSEXRGB15PFSGPDVE	\\xf384084c566f1f7d436c18175026120bf020342f8fa29d8438199d61f0090b77	1798921176056
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVB0YJQTEG7RYQBZ4Y5FS	\\x8a00b7fbbedf3bfbfc90b61a82e9ef328c13e4607038ae806b5accfdf4878e47	1798921176062
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVCVSCBGDFWK1KKWNSTR6	\\x246c1a739235deb9c771342da4a9be2d33b5786908830de2aa32bb1e81775056	1798921177945
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVCW0FMTK5EECPMXS50WD	\\x2a64a71e52b505da3e6396a01b238f23cb6f3a674089e60249b89a8ae674b4fa	1798921177952
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVCXC1G08MGWJECV6G83Y	\\x00f7b62433264fcaa6e35ed57395e3442695f334e7c4e87bdf57b81d6aae1292	1798921177996
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVCXJ6PGY42K9E52ZW4ZQ	\\xe7891020221b628fdaf9b5cd2c898a2711db86b13849ddd76ccfa0a9d5862c98	1798921178002
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVETK49CK8YZRJG1JM35E	\\x5fa2e0a4cd99aebce83e23c1cf8069577737c814102972251c1daa63e40858f7	1798921179955
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVETSQPX4WHD3Z2GDQMFV	\\x14004ea308d117c3670d4f2f9357c263ee1e12bbf22ed88b67291164c5b7fc9c	1798921179961
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVEYGKY2CG26BTWTRD0GC	\\x9819bb27a8ef7634bc8debe3e3161ba8b75ba88ee1f80b11b83a85ea3403ac9c	1798921180080
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVEYQKW33025HBHJS4E1P	\\x94f2a89f3bf2e368cfaa93f21104d04de83de71157455d33e2fc78212993cbec	1798921180087
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVF075GJVWGNYH37SV49J	\\x0a5918773ce457a4a00c298137d468fff357b059ab7c15ec4e45ae030bfb5cc6	1798921180135
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVF0V3N75K16TGK85NHVQ	\\x167b031331a10c296a6b7f07700d4ed73804a5206e1d8fbfd97279921a6a3ee6	1798921180155
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	Cbm4aMk-q-1hL3RVjG1KQNG37ggFlB4_geWfqySfhwY	01MASZVF11SZRX5253N52S9C7S	\\xdf7ed398e29312e93462c96e954b6035adbfe2fca2c6a4ce04bce8417282678c	1798921180161
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	nMBdKHBlEccPOrer_YAQBYcnJvWhANiM8swY9udOZTU	01MASZVJ10ZNZBXHJS583H725Q	\\x4269acdf5efdc61313d6ad60b712517732b72853f03c5159ab77ec2778903a46	1798921183232
\.
COPY messaging_team.teams (team, seq, hash, at) FROM stdin;
O9OtCOguQ82Shi-C4RaDXwDj_1Z7aJyMytx1be1m_ak	2	BkKiAeqT2fZi4zZqd7R1iXkscuYYcp_cgx8dktqW8cc	1798316075899
\.
ALTER TABLE ONLY messaging_team.meta
    ADD CONSTRAINT meta_pkey PRIMARY KEY (key);
ALTER TABLE ONLY messaging_team.presence
    ADD CONSTRAINT presence_pkey PRIMARY KEY (realm, machine);
ALTER TABLE ONLY messaging_team.queue
    ADD CONSTRAINT queue_pkey PRIMARY KEY (pos);
ALTER TABLE ONLY messaging_team.roster
    ADD CONSTRAINT roster_pkey PRIMARY KEY (team, seq);
ALTER TABLE ONLY messaging_team.seen
    ADD CONSTRAINT seen_pkey PRIMARY KEY (id, sender, realm);
ALTER TABLE ONLY messaging_team.teams
    ADD CONSTRAINT teams_pkey PRIMARY KEY (team);
CREATE INDEX queue_exp ON messaging_team.queue USING btree (exp);
CREATE INDEX queue_to ON messaging_team.queue USING btree (realm, recipient, sender, pos);
CREATE INDEX seen_until ON messaging_team.seen USING btree (until);
