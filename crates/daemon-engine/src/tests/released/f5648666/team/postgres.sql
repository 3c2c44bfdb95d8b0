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
ALTER TABLE ONLY messaging_team.lease REPLICA IDENTITY FULL;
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
1	2026-12-28 23:43:28.367944+00	1
\.
COPY messaging_team.meta (key, value) FROM stdin;
generation	2
min_reader	1
kind	team
write_probe	0
relay_id	ws://127.0.0.1:8080
\.
COPY messaging_team.presence (realm, machine, person, seq, exp, env) FROM stdin;
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	alice	1798501400033	1799106200033	{"anchor":{"hash":"zN9_VyBP9zqaSstK7-13Dsctuh6xlFpmM5mZuaje5HU","kind":"roster","seq":2},"body":{"features":["tasks","approvals"],"label":"laptop","seq":1798501400033,"sessions":[{"agent":"cli","client":"cli","since":1798501398305,"state":"idle","tier":"pull"}]},"enc":"none","exp":1799106200033,"from":{"device":"IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk","person":"alice"},"id":"01MAZGJZF1A0SJNMDPGZDKJAQD","realm":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","sig":"svrNIvh9tgbPOyHkvir0xyMuAE_lXS2KOATBR3y8dutFVg0tqfiuflXAdtln8bvSTBTaO27l8eI_QqgHsHJCCA","to":{"team":true},"ts":1798501400033,"type":"presence","v":"messaging/1"}
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4	bob	1798501402789	1799106202789	{"anchor":{"hash":"eG7m6OFtv0dP_TxaSnUp-ZUlb3aeVMoA-twk5kQAjdY","kind":"roster","seq":4},"body":{"features":["tasks","approvals"],"label":"laptop","seq":1798501402789,"sessions":[]},"enc":"none","exp":1799106202789,"from":{"device":"VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4","person":"bob"},"id":"01MAZGK255Q7QMKXVWXFB44NSS","realm":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","sig":"CALQys3mJYjWwE6PD6wZTg6goi2XNQRFBC_WW34fWoRWi1jwcE-dNwHLEd24SUDZswaYcw-uz-tco_zpu8YmCw","to":{"team":true},"ts":1798501402789,"type":"presence","v":"messaging/1"}
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	bob	1798501404207	1799106204207	{"anchor":{"hash":"eG7m6OFtv0dP_TxaSnUp-ZUlb3aeVMoA-twk5kQAjdY","kind":"roster","seq":4},"body":{"features":["tasks","approvals"],"label":"desk","seq":1798501404207,"sessions":[{"agent":"tests","client":"offer","since":1798501402855,"state":"idle","tier":"push","wake":true},{"agent":"db","client":"cli","since":1798501398492,"state":"idle","tier":"pull"},{"agent":"cli","client":"cli","since":1798501398441,"state":"idle","tier":"pull"},{"agent":"api","client":"mcp","kept":true,"since":1798501402287,"state":"idle","tier":"pull"}]},"enc":"none","exp":1799106204207,"from":{"device":"yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU","person":"bob"},"id":"01MAZGK3HFCVXVG4QMGP8F23BR","realm":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","sig":"v9_1CoFAeSozhL0ITwcqIUhr-7Bdd2ZhsIBVxb9s72hcbkQUiz8GdmFS6CtJd3nh0UY0eNjkNQtWgvpKMDuYDA","to":{"team":true},"ts":1798501404207,"type":"presence","v":"messaging/1"}
\.
COPY messaging_team.queue (pos, realm, sender, id, recipient, bytes, exp, at, env) FROM stdin;
26	XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK5M64HEBSHH7CJTVVCGM	VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4	834	1799106206342	1798501406351	{"anchor":{"hash":"eG7m6OFtv0dP_TxaSnUp-ZUlb3aeVMoA-twk5kQAjdY","kind":"roster","seq":4},"body":"FHjdt4bShqBnUb0gwoskSvzSPajIld9ZRbAOI3dgDfQoK5vMkZGuyfu7HsiX2XLSzBJ6ot1VD8PJsoTnrYEcyLyN7WHs5e09kokXMsdL4nWJbLOzAGJ9ZZ9_N4A96bNL2wWQZ6f2F7rRL6sE_xi0g3K-rvuQjgDpXZSjPufLmIrrQ8i5jcIHZtmQo2QZa7fXkkUD-w","class":"contact","enc":"x25519-aes256gcm","epk":"IDhPb1wQlo8OQc-zbFoCUJhfI__3ST6gk7LGqsWACDg","exp":1799106206342,"from":{"device":"IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk","person":"alice"},"id":"01MAZGK5M64HEBSHH7CJTVVCGM","nonce":"1Mtlro8elly-U5fq","realm":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","sig":"nKsxVkishQe-8KYUdV47xAx0DRYvKqePA-NH63wYojfrYl1xBLt1vm9IuggC19-KSSTiDxoQqgDFu0VLz3YAAA","to":{"device":"VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4","person":"bob"},"ts":1798501406342,"type":"message","v":"messaging/1"}
27	XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK5M6ZWCFT5MBW8CBJYPF	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	834	1799106206342	1798501406351	{"anchor":{"hash":"eG7m6OFtv0dP_TxaSnUp-ZUlb3aeVMoA-twk5kQAjdY","kind":"roster","seq":4},"body":"qeuu5XRG6MwKgDFCYNWxtE12wQHVDbYrHNAsOLY4h99V-pB6Vtd8ImG5_t_kaEn336iOhEOTQEm_EhXwVMpd9DYGInlwFyU_LHBmwgSIoJwcxtUPf3gzCgXgbN9ohFNbNBaizUkQO-ROzDpe3iKwW4H_ggxc1Z7d7TBF8fYbKBSofV6PTquoAN-n0BoGd79w_3KEJA","class":"contact","enc":"x25519-aes256gcm","epk":"uNI5kzit1YLpWjaa4UktQB1QVMYtNN7n34qImSFziws","exp":1799106206342,"from":{"device":"IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk","person":"alice"},"id":"01MAZGK5M6ZWCFT5MBW8CBJYPF","nonce":"mg69UzhCnAFBIbdG","realm":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","sig":"Omh18lggZH5QJBJPBdUPAaYGHvuMMtUPyOVLJPHEI6q2fX8awv4Hn1n7CmjOCnsQKK3mCZeiL-B9bpTFr_BfBw","to":{"device":"yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU","person":"bob"},"ts":1798501406342,"type":"message","v":"messaging/1"}
\.
COPY messaging_team.roster (team, seq, hash, entry) FROM stdin;
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	0	XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	{"by":"IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk","founder":{"enc":"irElh4jTLkIwSillxOMKBXZV_xAgUHr03tqA9vjMOW8","label":"laptop","machine":"IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk","person":"alice","role":"admin"},"name":"demo","op":"genesis","prev":null,"seq":0,"sig":"BRDQdFeLacuuAnlbmtf3thEGa6eVvwz12rL3c24tNXk4eKHbwGsyNgIVZeQIhd94f_53p9nAsVO1Az64HIOMAQ","ts":1798501397939,"v":"messaging/1"}
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	1	JFIQCxA6scXb0_4rR7MUWn93meyUk9iBDocuuBy3hRE	{"by":"IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk","expires":1798587798057,"inviteId":"01MAZGJXH9A070FM4WMTKB0V68","invitePub":"ytHOA1NpbjE4cBLYeiSru569Ft2ey_hMFFvu7cyIheU","op":"invite.create","person":"bob","prev":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","seq":1,"sig":"aVt_ntJLqyYk8qx0pXxmPBbf6yH85wy3gVQbuQEEbGTzSRPiW_4sRHwophkXeU0SbyFw9-xzsgTxSQ63aDVdCw","team":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","ts":1798501398057,"v":"messaging/1"}
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	2	zN9_VyBP9zqaSstK7-13Dsctuh6xlFpmM5mZuaje5HU	{"by":"yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU","inviteId":"01MAZGJXH9A070FM4WMTKB0V68","member":{"enc":"JXeqeJNE7Z8bowM9lkMSlAVUbjk73DPKlbZQgFR3gwU","label":"desk","machine":"yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU","person":"bob","role":"member"},"op":"invite.redeem","prev":"JFIQCxA6scXb0_4rR7MUWn93meyUk9iBDocuuBy3hRE","proof":"xg5EguF8-t3ehJ2BVe6_z2M3cVwPm02XRizfGmoEcIbcaz304VELANrVvSQH90GMyb4ou-mxk_e8bBiAMCXFDg","seq":2,"sig":"GduQEDy68F0n3Ynp35faHmeMOgIrH6lmN59iW2t22Ilfg7rOqODhK6IYzGJf7LzyDcVajFNp9Zn4cxARSTxpDg","team":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","ts":1798501398146,"v":"messaging/1"}
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	3	K9LsGkL7t9YVfDy9OB8fVBrVAnMi786A3osCMx0-5os	{"by":"IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk","expires":1798587802704,"inviteId":"01MAZGK22GF6H8GK3C5SXAK606","invitePub":"TaNYt67tSVa2Hu8FRKVEarInBivL-ehkvwFOoF6ACzk","op":"invite.create","person":"bob","prev":"zN9_VyBP9zqaSstK7-13Dsctuh6xlFpmM5mZuaje5HU","seq":3,"sig":"T54oxSLL9VlBHTPDo5PfLVR1nZqjNawfXCfg3Mq62Co4QR1a_uKMYPPbKK_C-D9Xe5VHN2YwdhAy5jdxWYDYCQ","team":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","ts":1798501402704,"v":"messaging/1"}
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	4	eG7m6OFtv0dP_TxaSnUp-ZUlb3aeVMoA-twk5kQAjdY	{"by":"VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4","inviteId":"01MAZGK22GF6H8GK3C5SXAK606","member":{"enc":"OkiCplHpSU2LsEk8hqt2KMO0cmSCp22lnNAy__gyIgI","label":"laptop","machine":"VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4","person":"bob","role":"member"},"op":"invite.redeem","prev":"K9LsGkL7t9YVfDy9OB8fVBrVAnMi786A3osCMx0-5os","proof":"hxjQuxEBx7KbxoEbzvaE8X2JF8D_yWQntC9ZglK1N9G87azOdQ64Uo2lYL-2JL--J1xHoQaLaFb9RqO5uI3QCg","seq":4,"sig":"e60_ekmmvZn8-VjBQgyMnJct0eGxecNSX5YquDrizz9g-lX_W6N9abRhQV1oEuh8m1DY57b6aRQ-APpdl-L5BQ","team":"XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg","ts":1798501402742,"v":"messaging/1"}
\.
COPY messaging_team.seen (realm, sender, id, digest, until) FROM stdin;
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGJXPQTKB7FF8SRTZTV8AF	\\x2fae3c83760205b09b2b9e6275babdb086e817324004b8ccf9ce0d82ec9821f9	1799106498231
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGJXVNPQZ9BVXFWT9BHM2A	\\x5fde17308b96c8ad5ec83bb7dcac41fda2ca7c91e96881ecc8a943e9cceb58bc	1799106498389
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGJY0K1XGQEV9VR3PDTDMV	\\x11b6491ff6f6d19216f5de9bc966f625f294d2cfc2d27a1a32e05eb3b63e1228	1799106498547
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGJY19NNSXFS719DYBP1SA	\\xdcde66488c45da9c16ad18b02849d162ad9c2bcb849d447f013f8a7b0dd34906	1799106498569
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGJY316W69B32GJ6NV6CZ9	\\xddac195a6f003ee5e323dec262b9c921b027ff151c9237a3fea6c2ac8b4dfad5	1799106498625
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGJY3K75450470DDD51G62	\\x6a78bb351f89d4c934f12d7cdff598501b9b48365531089dee4b65993f679179	1799106498643
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGJY4QMSAWK1DPXHTKBBFZ	\\xbbe8d75601dd9ad2dedf8972e4e001d3c16fb62a796539703585935d2c8f60f3	1799106498679
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGJY5H0QSAARA2CEFE7C33	\\x83c79cbec5b437a5dd005b9e475650fc3ae2d45204876462b37c591d91a2b65b	1799106498705
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGJZPBW7R81NM8JNFQ6ZJ4	\\xb9896a7b1edbc4d936f38d20314e24ab42cb93f79cdbeef5d21a507a760bff54	1799106500267
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGJZPPY3ZJ3VC695MZRVZ2	\\x66b1141d296474107d9651b0c2e5237cf36c08c117f566c1f2e0166951d2c51f	1799106500278
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGJZRXVX4Q01AD0NKH0N9T	\\x62b789f581df062eedb2645639c4e9e21d7772a2800d374189700126b6b60115	1799106500349
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGJZS67D958N2Q6TYBG7CG	\\x8c9aad1b520a58cc24ccd2f6a93493a5d3718883d105d076a4718decf6fd663e	1799106500358
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK1MMHD6K8EKZKQJN8WJG	\\xdd5b48ae0bc15147b9647376fb56dc13ff4795d8e340f0df3f6a32fd9eb4a7ce	1799106502260
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGK1MWSYG2Y6SGMYDA4J65	\\x36f43121bd421f1d4b838003e4c09971302cda321438f1ee146450145a28cf59	1799106502268
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK1T33YE61SKP2XBQ010H	\\xd686dc200257c0d3c1be03a94d3840fdbda238b09501c4946653d99ff375262c	1799106502435
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGK1TD2ZMNWG31CA4ST9PV	\\x5b4d2c99b1731b0a3e5d90475a74ec2fbf850cb88e7fd042c2084a42732409a6	1799106502445
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGK23YZE8GCCHNSYP1J2CS	\\xcc6e277914e751578dd17dc8bea07e81f3af3b13d60bd720f5e1402cab94d4f0	1799106502750
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK23WG7T1MKCHDCQYHBT4	\\x9bcbbeee4486135f4bdfee512b86fd8f63a4b9f8484df08437ded3cd6f58c93c	1799106502748
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGK23Y31K1V889XYSF6201	\\xfbd49f38daabab3d03bb2681ed06518776bdf922ea996c434c7a86eec1621a43	1799106502750
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4	01MAZGK255CBBSR6AFERJT47PA	\\x0107e05be64d009c47d6ba1ce623433df6d702ed3b01de48049940c756129d70	1799106502789
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	VQNwBcG0cRqR5NhoieWuwDFJNQ8TA7YCvvAD-T590Q4	01MAZGK255SP94EMKP47SKE0MY	\\x59fd3d6d9cd9cbe813972fffa0bb636962b895ee02a0243d7cdcf60001bf603e	1799106502789
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGK2DVXKTDG2R66W9SHBQA	\\x0830689bc81cbdff6fd9ff8bc54e56867f32efe9b4865cc499889ed43ee18a57	1799106503067
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGK2DVQJ0E86F6X7VXY74E	\\x5f087d086eb46d01b1ee03f85a558ab7ddb0d4fd7066b0f0a7a12c3b05abdc5a	1799106503067
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK2F2PDNE825QTJT4HA46	\\xdf8e311c6dd79b05a383efefb182ac9661162688934a35adf2133b8518fe3c11	1799106503106
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	yNbbd3YEcvAnqGH4Lcyb2YHdVP_MEmTLcjD47wLk8FU	01MAZGK2FJVP7KZP64VVHTC6CM	\\x589d35490b8f29ef58a100b1ede785c3397db45df00c385071bfeabd29d3cccd	1799106503122
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK5M64HEBSHH7CJTVVCGM	\\x2966ae902e91cc5990c5eb7ef4ee809815618d23d1737e19f6611fa8f2a83899	1799106506342
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	IKNyTrHjh0AzC9ZYwZ83-HBLtmWzkwHZpDeDmGDk9Hk	01MAZGK5M6ZWCFT5MBW8CBJYPF	\\x6c5dd7c93aba407dbdaabb9e447d2a599c42ca9494d01791b8ae579f8a62ad50	1799106506342
\.
COPY messaging_team.teams (team, seq, hash, at) FROM stdin;
XOhDx-cf6U7H0I84rq9QhDlWXZR18-zkHZ22_euFJDg	4	eG7m6OFtv0dP_TxaSnUp-ZUlb3aeVMoA-twk5kQAjdY	1798501402744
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
