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
CREATE TABLE messaging_directory.dir_changes (
    epoch bigint NOT NULL,
    person text NOT NULL COLLATE pg_catalog."C",
    previous bytea
);
ALTER TABLE messaging_directory.dir_changes OWNER TO relay;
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
    first_epoch bigint,
    xwing text COLLATE pg_catalog."C"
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
COPY messaging_directory.dir_changes (epoch, person, previous) FROM stdin;
\.
COPY messaging_directory.dir_devices (device_hash, device, person, label, kind, vouch, hst, bound_seq, unbound_seq) FROM stdin;
\\x2a370876a33d7ab501fff3fb4e9918b44ca8f8cc775ad787785dd90edfd413f6	caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY	p_gp6p4ltbkv4r26jxy3uca54zix	desk	laptop	jelly	\N	0	\N
\\x7b9964e41898cd3dd4fcdb17eeaa5f12447f222837bd0d7648a22eb2c4e9f301	JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg	p_r66twxui3fc4o6t4ap5f52a3zw	desk	laptop	jelly	\N	0	\N
\.
COPY messaging_directory.dir_epochs (epoch, ts, map_root, prev_map_root, leaf, sth) FROM stdin;
0	1798825507797	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\x6c7f2a3c9de873b615b99ae83f2bdd2bad84e7eed188bb4c4493410465b6a927	{"v":"messaging/1","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","size":1,"root":"bH8qPJ3oc7YVuZroPyvdK62E5-7RiLtMRJNBBGW2qSc","ts":1798825507797,"sig":"xXLo0PBSbdg5IQqIRrBTLlsoCeuWfH9mRqO78lFrAItPlQhcmvUK9fG0jlXn72LsHFFzu7MG6ZnH81znVX-UDg"}
1	1798825512797	\\x4b8cb70e2c97fcd3df99af763f9c78df62e10ef134023c0c25de33e366158f17	\\x9b97517f25140762b9e187bae23a31ab78a4230354dece720bbbefcfce8de5a0	\\xc4628f6ad281bba3767a691b19c072b8d39e6d61fb688e42796ed971e7ed70af	{"v":"messaging/1","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","size":2,"root":"XTVJyY5x7uzp6jAbr3Wqfo-aMe8LA3ukhCe-6B8-Otk","ts":1798825512797,"sig":"Gh-xwEXNlGeRFsucuBcdXHpPxaD9zPweOacnHO-IRsG2fPp6Wq3a3yMS0DuXvWhpKQ4i2nfSeLcTP4Ufp3HtBg"}
2	1798825517804	\\x3b785f6be924aa9b36750e529a8e53f4881e31b7783eb9c54b7fe69fd65aa466	\\x4b8cb70e2c97fcd3df99af763f9c78df62e10ef134023c0c25de33e366158f17	\\x30c63e12b7d0dfa683447698c787066a06501b03560a0bf5c3325bf9e3635f79	{"v":"messaging/1","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","size":3,"root":"BpQ8l2ZzGUp0l7lNDm0doiP0XhEJaq4IYZJaH-MQ7Xk","ts":1798825517804,"sig":"YFofsBaa1OtoLSpu2FjICAc-B70sju0z25Nn51rBtGC1mFDZ9O6l6HP3MtBJ9P4WrqU7X3vgcL6UAR700O2YAg"}
3	1798825522808	\\x03d5a4e2437e6248d567269a93f6ebb4104d8891183ad419608b71a2993fab0e	\\x3b785f6be924aa9b36750e529a8e53f4881e31b7783eb9c54b7fe69fd65aa466	\\x327c68425182444d87943468c80fcad0f5d7c126bcd7b92ab88e8406018af054	{"v":"messaging/1","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","size":4,"root":"unXdMKdUgYz_Rk2l468n1PhvbeNFv72CtUwO35XHNWU","ts":1798825522808,"sig":"tbMC5xK9l0wQXQ-JnWhhBEGoPxwAJfuOKZTrbX6w_3JEWmN6c51t3POBQ7J-kAgHUqNf1sLVoiAcnuxec75hCA"}
4	1798825527812	\\x0f50605b864ec93bd0308d1f64bc7ac936ba6aad82cae87eca7415c0fc3114f7	\\x03d5a4e2437e6248d567269a93f6ebb4104d8891183ad419608b71a2993fab0e	\\xddb403c8c868f1b04b6231491500a00e2714360c5abc37b1a4c7dbe18cbad07c	{"v":"messaging/1","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","size":5,"root":"3oP_MDEuTv1vCa15bR_S5QU-YqPPjSebk-ipJr5CQPE","ts":1798825527812,"sig":"ADXv-66AjNe2n1MLAG7IJ3ciU25EnS9CvdjMvptHaAOvuM7Yvy9MwdBmJLv9ERmjZDMQHomkhyya5OvWguv3CA"}
\.
COPY messaging_directory.dir_feed (id, cursor, last_ok_at, gap_from, unauthorized) FROM stdin;
1	0.2.B9OSMqGPZ54yMUkYsUS_pZY4TAlaWc15R-kpDNICrlQ	1798825527870	\N	0
\.
COPY messaging_directory.dir_jelly_keys (kid, x, nbf, retired_at, revoked_at, checked_at) FROM stdin;
fb4d-f6c6-1009	avgkl4d1DTfLq1RMbZD4o_huPh0-NetSM-RKmZ4zwr0	1798825507	\N	\N	1798825512542
\.
COPY messaging_directory.dir_keys (device, seq, person, hash, stmt, first_epoch, xwing) FROM stdin;
caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY	16777216	p_gp6p4ltbkv4r26jxy3uca54zix	GE3AL6g1qq3dY2qPDABbzPu_z-5lkS7zQj92rhpWMAQ	{"device":"caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY","enc":"7htzniUWOugbK6-R3uUnFkqybTup-HBm-n0qkohDuiU","person":"p_gp6p4ltbkv4r26jxy3uca54zix","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","seq":16777216,"sig":"J7O2D2P4csxLzTujwHHb4hZiOACX4-8qvevyV9rt9GyicWu2scNfrs--3NhxugPw9kACIdT2z34qLaDLN1n9BA","ts":1798825512824,"v":"messaging/1"}	2	{"keys":"GE3AL6g1qq3dY2qPDABbzPu_z-5lkS7zQj92rhpWMAQ","mlkem":"YrlDocy44WZBhzMkQiQe2AIGIsOtjHO9PBeLDGU-bmqawFWbX4ike_isX-qn7-kY9ZYapoWOwpG-Tzo7qyI_p4HIpoelb-MU_UyDdClUucejY_VhM0qHGCFm5OmwIOaLFpIs5JFGs7ywY3EARSGi-9Scu6Bt_9qFOfOagCdBCSJlg0OQX6J-vdpcocSydKdQGhKS2mdR32Qod9MY2xazGDUuHLrDMCWy1Pt26Tt_ErTDgBjN7zwQnURGUsFdbshcmLB8f_odcjOBZWxq6RttNTELL6pDvCd33cd_agM5oJoiKrWgVOiQwuSuYnYqH7Icf3VHekcm3wN0cdUuejCwG5Q3R6qKthWuWMp-t0kRN5ILcdB2FgZAwFVxiIUk_WxCjORCKKQNWJwHA6rJe0GCzXU3F5st3iJmHsi7qFI1ovJIA-iWgdUfgwqqCOaMvQR8vXUMJ1oY72EjoJm18jyo1ssb9ZqSVaWyp5AjU-F-ZLspuSQTVDAGupAf8jiQQXLOmDuFtumAl4QIBzYhWHNybvSqoNTMlvdOsWCy0XpXmrORqchIRBrLwVdIgWguRBZ_B9u8IpJRxgNoAoFiKmofKTKaQDRsxJBNowe3ILBVfPijbgqTlbeIrRu0FuWgafRALJYdpbstqMkh_XB8wfJXAKG4VklOdGEzWOpckkaC2IcKvSEKlyqvPzBONthfvRd_EipzxdRXCgNjDbYgvwbLyfN6xboPjSFlQjgb2jITcoBe4QAeyiU5d0F_p9zB5blmtuBJ_yt72-o7qkG5J6ZiBaQDktKhwfcbAXQs4Lq7vayll4e3jdvBdHAilBeCwCjBJ_wXdLercsKtEtVb5Ot-EGfEKgddJPsvoxN76_YH83dNyxdAK7kSc0EeMBR6OXS_r6mKxRUXgKwe4INzn5KVaqSukYKg1_I8oDmzEeCl9PdUspUVw-oGs8RLxCgBMjGTIijNVYWQ4NFI08IHLtAcGriYVuu_8izKJrjL0hDGhvBKAsBPFDGEA_nCyZkWU3wkr0e55BphibATzyxlR5iX-wfF6qVtcsljmpNE3sSo2nrOs3KNDWOqa1s76sK6VLujh9EFltISI6Ma3NSpwxwFxccXPMNZYKA7L0Zj-vFhu3OSxbC0YOFIMBuLxxt40jVEJneciklforeZ1UY3BTEWUgFjX9kNQevDQHIcbZgKxaRBJzjLwAWO_3BvCJcX8eUWgFpY8OWKhZocmLUQY4HGsNFfRlN8vTURp1ZR8EDOSyg0SxlIcOTMpcuUWVJESqRNddfMxAgd95UreFXA1WQc8tttyvaNifMkzBNsQrgoLTGzGeao7tvFs6a7wHNWABga0GQsZWYR7LXMW5kWDRFCwveCIoeTJzdiv4Ft2ztGtmZVs3MFiEIAWhu7e4SNurXGwKECu2TAQtgphYW5QrWwqRq_4roulbC8Ttuh3LMDm8xokuK-HAeRz7dphEkeyaJZLrfOI5IlcVOyt1AP0zzI_rWrDZeI5eYyT7sE4bdT9Ag7krY4uPu0i_aOWFKzAsIWXtesPDLd7rQAP97gX39AXoN_YALbadX8D96kjByi3yQ","sig":"Nlo4pWdJA62l3GifQVMhb_FGPGaEYqsKlKfcqF0CkPpLV_VSvbSwo1p_uPFJBu4J7ilb9hrsj_B9QuXLVRPjAA"}
JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg	16777216	p_r66twxui3fc4o6t4ap5f52a3zw	OKtFgh71NOVcXKKy1sLf2BLZpniAEIFUbAuKv3kjpoU	{"device":"JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg","enc":"Sxt2gKjuNFOFDzfTv-mvdyF5ArEp2fF0RNPQ0tOq4CE","person":"p_r66twxui3fc4o6t4ap5f52a3zw","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","seq":16777216,"sig":"kGcedqCVpe8kUKcC_DCAQwfcX_vJF2eJzjB4p-gFt-PN3PqK5F85pyceEx_5lP1NasdXOG8ynJ8yEjeadmlqBQ","ts":1798825522837,"v":"messaging/1"}	4	{"keys":"OKtFgh71NOVcXKKy1sLf2BLZpniAEIFUbAuKv3kjpoU","mlkem":"9JJU-7J8vxFHvJbPXhiy3RyCj4NHKQCHi7qxzriEPKGKY5yu5PyzrPqJBTXPYVpOa4pjU8MHJljPzKgMYhFWNXoZYRk8T2h8wIGpP9BR62KfgramB9GqcGYDZzkCEgoOjIWeNtSX4YrFPTk0uLU356uJtBfE-Wd8D5o1GwiZhJtRv3kj4beikwyYhgTOBmNbv5BH03Sg8bpCpwtbu8lXaygYrlxRrpcb5lNDM9V5xQlpXouRswixKVlTFNUXHPUsgVFZbImmVZJLGDFPBMvHNegCukcZauS86wJTYVg0bjB24VgrJjl5a4cUY1YK-PklSiYoSioVLrFZX3SFYrhm5gt0GsiiwTsykmgeZTlt5twN1NM9zfEeRPlD37AgzBTK1onJjnbHNrVCfvYx0Bplems8uaHFVSMYGQFTA-d-SrYZR1G6L8WJrTJiITtVJyVFjCsdvUYiABtyc3a6qyiW9KOjFxJcvjqvVitf9xisg2iNNIEGpNYkncawIWthDwSzhsKapXgT95Ff-nVOKxyCIYFHSBM19-ioAOpEUEs1wrBuLpgJXoC70swZOVwe0XZ7g9gVK3d0etQzjyenLDJ9BdBejlu1_fNPm_OSgitB_7EbmYXO9cxkviOXohBTlSyl_AdmNcYJ-wVfeDq1m7bDlQbP10JAamlBdwM4dmRIWiA2JRBa_5u9oKA_dTmLKlCvj2wTMqFdghRikHavUeOqiKcCsMiWKMQMjAlPMBEGI1K6CJADi4AckIrGiWGX4TkvJwEfW9VOoqctG1ukEYdKELqOsOBjq4p879sX7BBVTmJkGvEUVnpR4pRSTecSImRFhSss2iCtZFRP8vGG2GbJ8lBOZaXIS-dOtjajF-BHSdSXM3GQHYCTFLuzpedO6eBQ05fLq1F1a4t3qPAXUiCnoWrF46hddNOHiKSPdkhpwpfNfxTH8NRUofIzXExxsxYeI0gzExdexZIdR9SpHNI6Q_YKPSyTnqxmF-aI4Lu_W8ttBDW8_PaFI_twFFNAeJOPUvgZflEg7ZVM8XSkokNBHDMXodGUnzKUaJN3DMCaQZdMzBG91te388WL84qLBaYEcgALuBdf62KLr0kxHFqjT3UYm_RES9pezyYLcJyIvMucRwPMxUDLuuYadtc7axotW0RChTkVDQebMJJsseSncTtrlHJCCgnAAgZXMQAZONYa9uFAJZxE5NoLx1ksCsqe_FN5pxp_uxCXv6ZgdyFTdAe3NRi49habbQZStkDHZ7dnFauYyFo-TymVQMOaHDepYLx8VjkIt6C3IiwDW3aUcVWj0yV5rPZ8PUIOCuu_EUUm_ot0E8W_WZd9YzcMi8t6WUsMS_xZneaI10RqdHuxmJpZh7hUF9SvbTzDkpuKpTABOhCzJkEHTFIv7GdumPJHcPOLw1txqaiRcfpffALMOTQ0dsRDH4xC-tc7Pww4yRQrQRMXU9hQEqo4pGAy8QMVNaYkqpmRRMXAy2UHLOws0vVKYUtqmwUVZnBV86q_GldNT7U5UoEPuPefawVShLc3ZLYmFVMMheRYVjioOLdj_qODnztNB5qzeTMpMNUBz2M","sig":"vdFgg-7tlTKg_G90bxYW69M62yrzu2sAp7-GgOAm_kh0PKK8tgneeZbZPZCdd2w7KNGSSwiYKBDUyeX_czioCw"}
\.
COPY messaging_directory.dir_log (person, seq, hash, entry, first_epoch, ends, value, map_proof) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	0	Mb3lsuXnrCEqHQcU77Rn7-uXSNq0WA8t-B6pou9zkaQ	{"authority":{"kind":"jelly","token":"eyJhbGciOiJFZERTQSIsImtpZCI6ImZiNGQtZjZjNi0xMDA5IiwidHlwIjoiamVsbHktcmVzb3VyY2Urand0In0.eyJhdWQiOiJodHRwOi8vMTI3LjAuMC4xOjgwODAiLCJjbmYiOnsiandrIjp7ImNydiI6IkVkMjU1MTkiLCJrdHkiOiJPS1AiLCJ4IjoiY2FUOF9ETEFPVnpUSTVQM2hXdks3QkNDWjNZckRFVm1oR2FkVHZVTjVjWSJ9fSwiZW1haWwiOiJhbGljZUBleGFtcGxlLm9yZyIsImVtYWlsX3ZlcmlmaWVkIjp0cnVlLCJleHAiOjE3OTg4MjY0MTIsImlhdCI6MTc5ODgyNTUxMiwiaXNzIjoiaHR0cDovLzEyNy4wLjAuMTo4MDkwIiwianRpIjoidWViamZ0bEoyU21mT05VeXZXVVU0ZyIsIm5hbWUiOiI8Yj5cdTAwMDAiLCJzcmMiOiJkZXZpY2UiLCJzdWIiOiJhY2NfaHJFckx4Y0FRSDRWU1V1dENUV3lDcFU0WEc0QXE1LWpXMVQwMWlyTmtpSSJ9.ayBT9bm6Xt27u0_tvYSUwrBdCkzTgDzgU0ZERus7fcuLBP6FuQiIkYI1R-xzulLwpq2n6thK2XDBFDMik7hHCA"},"by":"caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY","device":"caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY","kind":"laptop","label":"desk","op":"bind","person":"p_gp6p4ltbkv4r26jxy3uca54zix","prev":null,"realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","seq":0,"sig":"Poo75VH3fdGDGUhkOplvU7gcM4bgoQ0pAOPoRhUcjUmimQ10P0Y9hkPvZ4wsXXfH2cCL6kI-C-GXYC8e4jS4Dg","ts":1798825512537,"v":"messaging/1"}	1	1798826412000	{"log":{"seq":0,"hash":"Mb3lsuXnrCEqHQcU77Rn7-uXSNq0WA8t-B6pou9zkaQ"},"keys":[]}	{"bitmap":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA","siblings":[]}
p_r66twxui3fc4o6t4ap5f52a3zw	0	Poz78vKgD-OWJ58tEmJdYV7ZCNy9A-81HQCTebo1RbM	{"authority":{"kind":"jelly","token":"eyJhbGciOiJFZERTQSIsImtpZCI6ImZiNGQtZjZjNi0xMDA5IiwidHlwIjoiamVsbHktcmVzb3VyY2Urand0In0.eyJhdWQiOiJodHRwOi8vMTI3LjAuMC4xOjgwODAiLCJjbmYiOnsiandrIjp7ImNydiI6IkVkMjU1MTkiLCJrdHkiOiJPS1AiLCJ4IjoiSk1fNFVtbzlMSEkxUVhmX3pPdXIzVDRQck9sOXB6OEdJeDAyek1lTWtLZyJ9fSwiZW1haWwiOiJib2JAZXhhbXBsZS5vcmciLCJlbWFpbF92ZXJpZmllZCI6dHJ1ZSwiZXhwIjoxNzk4ODI2NDIyLCJpYXQiOjE3OTg4MjU1MjIsImlzcyI6Imh0dHA6Ly8xMjcuMC4wLjE6ODA5MCIsImp0aSI6ImhJbU9XU0tRbktYX3RQM0FHTkdOeHciLCJuYW1lIjoiPGI-XHUwMDAwIiwic3JjIjoiZGV2aWNlIiwic3ViIjoiYWNjX2hoOFd6bkV3NVM0VVE2WW9XOTVIT2Z4UTBPMUl0ME9lUFdlVEJMTm9zY2cifQ.vw_7QF0eiaRsy1UJQ0__Ze8SYHKi_4S5RmP9_lRHtk9q-4EEjICQhBW55qrmYDgNOggENa5jczVgiuB8AxwEDg"},"by":"JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg","device":"JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg","kind":"laptop","label":"desk","op":"bind","person":"p_r66twxui3fc4o6t4ap5f52a3zw","prev":null,"realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","seq":0,"sig":"eTRsFmEpcI-XedlcKN7NK3rjpau6wWMX_oEYlUbYX_w5KORykUbt0OtVIP_SX7HabxQQlZWGqHT0bzcMscjxDA","ts":1798825522025,"v":"messaging/1"}	3	1798826422000	{"log":{"seq":0,"hash":"Poz78vKgD-OWJ58tEmJdYV7ZCNy9A-81HQCTebo1RbM"},"keys":[]}	{"bitmap":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAQ","siblings":["jz0qzAncVkAIZdLrHZjh-JkPjUEXkI-d_b4q4VZrSfQ"]}
\.
COPY messaging_directory.dir_map (map_key, value, edge, epoch) FROM stdin;
\\x9c71eafb56af462a1d0a3ac46497ae205571e7af1faf77ab42aabbb868fcd850	\\x9eeb36b57e126ac703169172990e1cd7030b1ed42e898876f8193b85fe11477d	\\x11d61c7977ce3c870b7343998496fd2f9a049395391907eb05a71164a87a0e89	3
\\xb4662a8faa2df95ee9d839c86c711d0b6c22e0f1bab7f43e266543c52a1b498f	\\xe3f87c92888c43dd4e2d61dfbb937f1ed5b24aac6a663708127ec41dfa521df2	\\x10d8dd2eec1a37f4af8d463e2564787a44a8a81dd4676f3179e4c7048067468e	4
\.
COPY messaging_directory.dir_pairs (sender, target, last_at, line_at, request_at) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	p_r66twxui3fc4o6t4ap5f52a3zw	1798825527960	1798825527960	\N
p_r66twxui3fc4o6t4ap5f52a3zw	p_gp6p4ltbkv4r26jxy3uca54zix	1798825528003	\N	\N
\.
COPY messaging_directory.dir_persons (person, name, email, handle, org, discoverable, active_at, erased_at) FROM stdin;
p_gp6p4ltbkv4r26jxy3uca54zix	<b>	alice@example.org	alice	domain:example.org	1	1798825512542	\N
p_r66twxui3fc4o6t4ap5f52a3zw	<b>	bob@example.org	bob	domain:example.org	1	1798825522028	\N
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
1	2027-01-01 17:45:30.172165+00	2
\.
COPY messaging_directory.meta (key, value) FROM stdin;
generation	2
min_reader	1
kind	directory
write_probe	0
relay_id	ws://127.0.0.1:8080
realm	QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g
issuer	http://127.0.0.1:8090
resource	http://127.0.0.1:8080
first_key	gf0Taa0IDaHCdNqevX6o9U66Q9r_yVQLogZNTTBYXFY
org_domains	["example.org"]
suspended:p_p2uufaygtgz7spm5p5rnj3d5i6	
feed_poll_ms	20000
\.
COPY messaging_directory.presence (realm, machine, person, seq, exp, env) FROM stdin;
QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g	JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg	p_r66twxui3fc4o6t4ap5f52a3zw	1798825528065	1799430328065	{"anchor":{"kind":"epoch","root":"3oP_MDEuTv1vCa15bR_S5QU-YqPPjSebk-ipJr5CQPE","size":5},"body":{"features":["tasks","approvals"],"label":"desk","seq":1798825528065,"sessions":[]},"enc":"none","exp":1799430328065,"from":{"device":"JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg","person":"p_r66twxui3fc4o6t4ap5f52a3zw"},"id":"01MB95PJR1KATNKVN33Z4TBCPZ","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","sig":"2XISSPuRRvcw9ieUCl4QxLYSn2U1dNhMtiVaSw8Ax3sZCyYthKHKSfCZ4LIq-SIbAsEWezdRFVBJrguieTVGDw","to":{"team":true},"ts":1798825528065,"type":"presence","v":"messaging/1"}
QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g	caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY	p_gp6p4ltbkv4r26jxy3uca54zix	1798825530163	1799430330163	{"anchor":{"kind":"epoch","root":"3oP_MDEuTv1vCa15bR_S5QU-YqPPjSebk-ipJr5CQPE","size":5},"body":{"features":["tasks","approvals"],"label":"desk","seq":1798825530163,"sessions":[]},"enc":"none","exp":1799430330163,"from":{"device":"caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY","person":"p_gp6p4ltbkv4r26jxy3uca54zix"},"id":"01MB95PMSKM5SPK1TCN7EV2G58","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","sig":"0khARt6UTK65uFjXv3yI8BQ74wM6MmTmjafMq0NK4MLFEI9wY9NLVGUqS5tnGBj6AEMlbAcnPVO67qI8sFELAw","to":{"team":true},"ts":1798825530163,"type":"presence","v":"messaging/1"}
\.
COPY messaging_directory.queue (pos, realm, sender, id, recipient, bytes, exp, at, env) FROM stdin;
3	QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g	caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY	01MB95PJSPNGR617C4G67G7X93	JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg	2850	1799430328118	1798825528124	{"anchor":{"kind":"epoch","root":"3oP_MDEuTv1vCa15bR_S5QU-YqPPjSebk-ipJr5CQPE","size":5},"body":"keIL7ups-AH7KooTUyEuE16nvERaOF5iHE-4-jJvo_DecpoaTz8f7tccF7eXkd25gwxHQezclKF5z4FJgXd9a1daLLGyTLfckU-Dv5hXM56dgk12bSw_l7DoCtgIoCOM_sTYekurIkd9McJ95SgH5UB5VBCfqDqG4vJH554CREB0ThP8FfmH117jmFY_set96TffEzDPaQLXaI7OsMdvaSV_DOlayZ-qinGcFElhCkfJKKCJVK1QYtUfGarE9H3ENE9UaUXQtUq2vXdYCobaXMq0xq5Ll7bPt-uTfB1IrTSr7KBgiuFUXCERtLeY730qF2xW0qoUQq2xhsaq_Z-5m-liHbDQsW2JXrN66C8qC15dg-t98X2e-pNc3sVWsICt4KOmPbCokUsgyQxjZV-W4TLyce_YsKlGCCX6L3xbJ6f_ka0uaI4c361CRQFEk1mIuTHtxGpjFBj19zq7a-YINu4M5cSQXzRqbQu-9EZTtR8_-yT1hV2ZuIQlbtLBnZOdIm3LV4BL3GR3LXBRci3LniBNbmi0mIF91L5yonhAiId8x6c0uAVKu109LMkKRfrrisUSWiyEF6Ps1SloR1PNU7Qs38K3I4eqRFOE4lYP89jTygAl55ae0VbmT-gLP2q7hNE_33CjD8EEpmpMaNWwarQikuOKuACg9X2LsxqfNpq57ThK2ZOJ2b3SCUMElyUq","class":"contact","enc":"x25519-aes256gcm","epk":"INd85hrA2MJ4PLped2WA9cOtwYSNa7ZCgUz-UuLULWI","exp":1799430328118,"from":{"device":"caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY","person":"p_gp6p4ltbkv4r26jxy3uca54zix"},"id":"01MB95PJSPNGR617C4G67G7X93","nonce":"gvFiGsx4qz8XVOqK","realm":"QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g","sig":"N8IVdCqBBZaoqp7-ugQxbHaP9cRMskmpO5gVNuKrEL1ntYoQnSIuEBHoPYFXdnI5gUp7fCPxHlyNCopt_TndAQ","to":{"device":"JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg","person":"p_r66twxui3fc4o6t4ap5f52a3zw"},"ts":1798825528118,"type":"message","v":"messaging/1","xwing":"S2R6nKzAmKq8nMXKaRYr3WvcPOdSLFKV2ywNqEMMWCUD1ccPFl5_4s8jrpAM7m8tlYoMhaPR3dABc1O_RXzugnPGkGyDrBDsYyTZOk36wsPAdHFVWmRK7Me_4PEIiMRk9V-IsUY8DRmBZlDKb3-cOybFLd22Pt1UOvjcYqfZ1G6VBFLaKenH-Cnikb69BFqfyr8bSW1cwrSZHROAQglSbNZtUcTH4z3VVlBsOcOOEmhcGloDa94hLEIaOI_gmZojv8IzoqMfcrP0KH6zO1asvkHTb8gbQINEBSPP-qQqVwuOOrZGfUpv43yBAAFGaJQ7YbaYKabOXssIZrwlbQad4vi6Mz1b7En5Z7ufFAkN75vR_SzBQD3MINtSNLZKquTBW0UU7iDv1SYoRpX2sSKHjG7snROv8MDRJ2pXGfwhfR8KM8R-VTKNTcnhAiiQCol8Q3vmOasDY3MrFvAmiwnEMvO0LRcnV9N0_0HN7RHjcPXqB_AJmmbSwVruNVTngu12XBrxgNW7BAWi7agIlo4ghO5cw1bj0Q0rCE1ZB3EhPCVykwmwrhhfvA3Kq8GBCCLXFnMhzalH7N9JI4HoF1qQAURqXUcmkyMVRnJPJOHRXIoZm_x22Cmm8ec9N8tmma2RUK6kRZMJrQMNzPaxbQOVZyuBYIyvn7OenjLzKYwdULHKh5EdygKHXMGZ2Xf6uBuHLDJ01jH0AGOJgdfoq9AmhGmu1462RF8ttiHGKb381xyD9_J1wiCawfwduY60az2uHgKUzWcSmJSL2UjAeXyao4Ou9j6X1j2Fii3NOT9lA4EUwrljllMEXcmFmcea7uabuFVTIFkutbyp357WwrBNkuOLsIgRXYvQyYpNH87s9P18HzyC_ZiZXTE4sSa50JkVnEmLmAx9r5gDCjSUxHbtCqtXip537M_DWhvKYbxri6O-o8vy340hG342dh1d-JIoe5IcGIXwZdHf3h5Dk9oQwRbGCF9MXWoDqzj3zy2EYZus4yHZp0WvcjI6x1JFgOGvHEpe5qMY9opbmr1TmHEznpSoZV0nfiTEM31Qty_iNaecpSdLbp1Ka4A6CGygUsrZLwrBW3XYn9EUIMKGp5E5iNTb014mhwvq8-pw0Mz52CcGTdXEGI7ob_SkbEqlyHepUI_dLkEA2dsTkzaB_ckpXXe-RkFPzy8QSE9u7Rc0lERRi7vlZ5SkhuTDShDmqOKPrwfoKtou_InJy8H5IgPOCu2UqlKp9Nrw1ieC9nTVDSkNvzOfHVa1haXE7d9t7mlFa82nh6En_zywGGNOiKpAZ0GKE-6aeDocoiVNuaO9X9tjrWSZKzzs0UEswn6vOayn6A1iY_2kp2qGbRtysm9mgTZ0t4LNuyvLglz0TBEUGk8tkGFQs76CvYNEBWu-6ab7hg4mqX64ClTjATzwT_wL1hZh3JCNnFPJSaHwSXYHlpA"}
\.
COPY messaging_directory.seen (realm, sender, id, digest, until) FROM stdin;
QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g	caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY	01MB95PJMMJ9ZWCFRHFTX558EN	\\xce3bda1d8ed7fdffc11335d1cb744ce5921c949406d988dc4d0b98e291ef3685	1799430627956
QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g	JM_4Umo9LHI1QXf_zOur3T4PrOl9pz8GIx02zMeMkKg	01MB95PJNTFMKNVJETC4YKQR0J	\\xa9ca60eaf6294c29f06da3fc849aa596d49f8e331555108f54a34ce87e72d6b6	1799430627994
QgSpUhOs9hiXzOoenHYjR1UtvziB0c5av1GiOYILb_g	caT8_DLAOVzTI5P3hWvK7BCCZ3YrDEVmhGadTvUN5cY	01MB95PJSPNGR617C4G67G7X93	\\x55734b0663b606cc87a67ff1966e009762ba54806c66677d0df7393355023e42	1799430628118
\.
ALTER TABLE ONLY messaging_directory.dir_changes
    ADD CONSTRAINT dir_changes_pkey PRIMARY KEY (epoch, person);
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
CREATE INDEX dir_changes_of ON messaging_directory.dir_changes USING btree (person, epoch);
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
