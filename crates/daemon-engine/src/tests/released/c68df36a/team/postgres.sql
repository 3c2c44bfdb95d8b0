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
1	2027-01-01 17:44:46.55539+00	1
\.
COPY messaging_team.meta (key, value) FROM stdin;
generation	2
min_reader	1
kind	team
write_probe	0
relay_id	ws://127.0.0.1:8080
\.
COPY messaging_team.presence (realm, machine, person, seq, exp, env) FROM stdin;
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	alice	1798825478113	1799430278113	{"anchor":{"hash":"ZDR4edQYDd8GSSsWFd4nJ8m37DzSXuMSttSpvu2m98Y","kind":"roster","seq":2},"body":{"features":["tasks","approvals"],"label":"laptop","seq":1798825478113,"sessions":[{"agent":"cli","client":"cli","since":1798825476310,"state":"idle","tier":"pull"}]},"enc":"none","exp":1799430278113,"from":{"device":"QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8","person":"alice"},"id":"01MB95N1Z1YXX3G6ZZBSJQHVK1","realm":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","sig":"udt5K9-yyGrMDRlbxYSoFqctlypJak2NXqRs9tgPzF45CbGQZ-9m-xWaLKKtvUSOPgJ1vD_00yuJejBbMjUIDA","to":{"team":true},"ts":1798825478113,"type":"presence","v":"messaging/1"}
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0	bob	1798825481024	1799430281024	{"anchor":{"hash":"cSazEimzSf9PnfwpNV9vqplgComUlYdl9a1oEn5hkIs","kind":"roster","seq":4},"body":{"features":["tasks","approvals"],"label":"laptop","seq":1798825481024,"sessions":[]},"enc":"none","exp":1799430281024,"from":{"device":"a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0","person":"bob"},"id":"01MB95N4T01Y1Y3K1GK2DXKEH7","realm":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","sig":"6f5SGOIjif0yo2csXp9TYf8q5Xjr2JXK3lYkVZncBMP_Nqjt5fD6YEucJ9rM63ZqLdN-NBQ6sAYeYkdj-M9KBA","to":{"team":true},"ts":1798825481024,"type":"presence","v":"messaging/1"}
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	bob	1798825482242	1799430282242	{"anchor":{"hash":"cSazEimzSf9PnfwpNV9vqplgComUlYdl9a1oEn5hkIs","kind":"roster","seq":4},"body":{"features":["tasks","approvals"],"label":"desk","seq":1798825482242,"sessions":[{"agent":"tests","client":"offer","since":1798825481095,"state":"idle","tier":"push","wake":true},{"agent":"db","client":"cli","since":1798825476419,"state":"idle","tier":"pull"},{"agent":"cli","client":"cli","since":1798825476384,"state":"idle","tier":"pull"},{"agent":"api","client":"mcp","kept":true,"since":1798825480329,"state":"idle","tier":"pull"}]},"enc":"none","exp":1799430282242,"from":{"device":"5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA","person":"bob"},"id":"01MB95N602K0HQZMX8QG5RZGZP","realm":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","sig":"sDdP49xX4qQ89e29qboYofnvAXz6nSiV1oHSS41Y5pwwveGo9MIPjJn_2eA_Zblw1p4f_1twyQ4fdYn5HW23Ag","to":{"team":true},"ts":1798825482242,"type":"presence","v":"messaging/1"}
\.
COPY messaging_team.queue (pos, realm, sender, id, recipient, bytes, exp, at, env) FROM stdin;
26	jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N87X7MQA79FXXMSE60P1	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	2802	1799430284541	1798825484547	{"anchor":{"hash":"cSazEimzSf9PnfwpNV9vqplgComUlYdl9a1oEn5hkIs","kind":"roster","seq":4},"body":"-8DN3RpVZ64OLvEiXkzNJpYGXMlOH7GKZhQlFmtl1ykt5laySfDkMDlyGKmFIwJELGukmTDUlDljjxfozLzQWW8wLkWmvElhTRkVYCNrUSTHzwasEjp--4_-sAXg1aCY2SOJOHohlJ_Bv8kEJD8A-3sygpyuO1ZgOGxhd8IJLFwS2HCjOkbTf8PvJdOP-KZRIScCKp0IedTLSZK-QUcGwApefvxSg_bT6GBVjyRQY2u_aMc0Alf4ty67reSMM9OQIoX52WYyV3Bc_tst3tVYKW3E6gup18BvKPwnQ-_n2Eunoa2R3Cy8-H4fQWY8n7RmDshueHBZU0ieXQbq7QirTiQEyRAkm1evrcsvHzQtbKZCVpEDDYH1wYUtrXSmP8ZxywS3Pw_aHcTAl70G8zZHiE-KJGuwnXF2A5jUWwjKA5clZzSkmK8f5w4mKKstiEwD0I5Sc_WZ_U8NU4kak0l1vsRqPYZRvzvfLW95Wio29j2aeUPUcFtikXZWFlRLq0C2IuRypeBqP4UuDcdjWsSTN29pGDadmJZtvsNF9w-vWr0bJD878_EY72_CCHbb922-r1QloG_t3qJeFkzA9Kndw9oFIF2hmr3pPrHTp21Gb8fH05RsstodfP49vURmwNeaRaTyxkGCukf6LSpzZiBlO0a1rk28EIhMQ0x8XN_ko0xoqQ7XnU_vKZHuVqf9dpN1","class":"contact","enc":"x25519-aes256gcm","epk":"1Ir22TMzZoIVoVMuXkNTd-sMsSDfP-kPUPRyuH7GokU","exp":1799430284541,"from":{"device":"QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8","person":"alice"},"id":"01MB95N87X7MQA79FXXMSE60P1","nonce":"tPQJlgzc8kQN5P6j","realm":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","sig":"OOo7ORqWgleYOZGyIFRriCi4Bl7jLgyge_lOb2DoSLpyTceJEBrYSGoOSPE9eM5UU0euyppJP_XYNYo8x8SeAw","to":{"device":"5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA","person":"bob"},"ts":1798825484541,"type":"message","v":"messaging/1","xwing":"r6iq0j2JmCN5bUdmk8yi1SxxO7IbeeZ-xrf0khtkSZhOrhdFLpLNR4J2sO8HwQL0895UvBtn7QKkfgLzIYGDjY5LdiTCoEzxNh6ySA0U4ZVUkDe0xkv9T1p7XB2Ej9nbhxpCpa71-5axCrpFOoia98TwolUDhbG6eD5t3_c7JGR4dWCpMD9DtbqiFfZFsKkYdT5unqgLXU6ALx7pO30Nrsg-wydumldPLac-tVAbWVAn1bfjTd3coBzMTSzpkBtDxhP8dxivGThXGp_M42OPYaOAGvnL09Ob0_Zfmr37qM8VoClFGL2AAsr2hTRVEtulzbQTE2oLwdwzE36vapIZecGFXbkA3X2c4siPuZzL2-lfIWeRDCMeyxtjRetnft-ndNM5keFm4h1h49nffgYzvH1wWsQh0nSSq3ayprGjzctpkQ11YwOjb4cDd3uf5rr7Sl3gEjejqiBI3_0bXDcyvyCjjdEaL22p8WMb31QzOx-gzKRsza7iUH1PJYZZjhsvAU7QhWitPma65jZ9_myjLcttSyKYgqzsn6W8rcLLNtPW2HQiwV8plVo1bFOhkbM5Bwnp0EAmxB_ckaqL_gAhT6cKrzBS2z7DsTUvfW0JM2tJ_zKYxtsUFYkwUbP6W8Ic4b8qcVZSZesbDaeKEruvi0fngLl3oxoYON88eSJa8XJDd0Me4Nkd5GGZBPgvKq3ei2F68rx9Vs0DM7og0ZBiH0uzPN_rGl6E8KkbNt4P6xlSusya90NcnWJyjaoqzN-nf7Dp1HEFZSbQDqY7FctOON_Dp8ixqcGawFnmdptJFQ9bkSNK47Y-5SuLatvFU-qgnWTFHxzQ9UK1fn6TxJTX5ZFGWQ1vr3Pz0awgnqd-TXz3bQZo1XWVqKTbo4mycSAUFY8Z4TQTzZNWnfIdj-mfQk-nqQObz2_8vdsgWPyhKGQl9iNU93A0cYTp0CCB3QoEVz_M2wz8115vI8BU2V1K3yKRNnl2U5H8MNHliTu4Y6-WdgX57U0kuV623L60iYbRVAVMl3C3nsylAE49V-37BirxPB0hQkqdKxhZigfJA6U2cQQZZF95k72xYMzoQDn1cQLxIP7b5gJzDu9xmgyKuyy-xOxdCR1sLneUSuwjy0lJMSV1LoyBvywJtkaqgPRqMdGq5pg3d14qBA2tkRUutg4hWvbP-kvKk-_SL-EpYSUQzPehBGv3t857VA0EdK9N9Oy-AOCF0bAMR3z7w4wqPU6QRIyQ1DcDdn9_W9QBKRDxcmMk5QJIurNbQuAUSxYUQncZjmT3T7hEjZZxsK3zLePbdmJTzG-QqhqaFAJ98gVhtx9gldxVE3c1YAId0vmr8oWF1Aoy-31pnBoldpNuoT04LAuaOp6V_z4WO41LFh21F3CQfmO8T4MWmajDCUz3iICoYZbAOLCQagorMyENthRZHNoVSgUb1XK8rHc-4Eg"}
27	jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N87XKNM9QV4DWE7FT341	a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0	2802	1799430284541	1798825484547	{"anchor":{"hash":"cSazEimzSf9PnfwpNV9vqplgComUlYdl9a1oEn5hkIs","kind":"roster","seq":4},"body":"56VSQrJEJITriqVxMXxh-3rCk5ewEThkJh5u0tEq3ynX_OxkBQ1RHNSCtdnFJWfgtIY8zbLoUYg6FLyGMMEKyyFGPnZA4z_F-uMYbmXUcXu-Pawg2K8sBMM_jXYx-7NCjqGBFHLCOj28-P3Fp7c-WrQo-fQ_EP_jDsLsWEQzigTvKNcu5GHlzh0h9glvnwNElyyYOXvmwJeH6FKvFfRqMrywi2xX-flRB_U5TTiFOT3pT4U6BQon9BHzJegdfMiGNT0kq5RZ4SjQl1stfTH4qcLwvi5GZnjtPFONHh-a8HlHEmZtALOem-TZLGvVsILlTHyiV5yhv00KKvjoibwqyj5S6AMIB-H7YuxR7VX3awR6PJ18L_kwh3wcmq_waNP0cBRvhhV6zw9MrzvJ5kIkQPLZdcl8nPu4zY8NXh8Uf6jw3Wwed-nvPL77J_PkF4n66c_5BVjHYvVr95HnNLC4F_WCcTM4SDVjpUvDXGcQ4X0KrH5TNQ_Ud63uiQs_rswmlEiDA3XwlznS-tRwS9Mvu4_fVwKphjd0nLHuwPjYAtOXp-04dlHGkscqYSwBZ82oxC7dVw9lFkNjONjm4iAteycB1pDnCaltV8o6X6wPFqQjqf2o7F2cOoB9NfAYDHzGd67oR2A5r_hCvxvWf_iJdZhS1VY3bYW-P2ARhUzn2x45mlLjDE8AapjAVB-GyOV_","class":"contact","enc":"x25519-aes256gcm","epk":"CrkPbvbsa80nCWgAwaNrAeGFbhUN82k7cJdZM4jEASs","exp":1799430284541,"from":{"device":"QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8","person":"alice"},"id":"01MB95N87XKNM9QV4DWE7FT341","nonce":"2oLafvIP9ewst0mC","realm":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","sig":"q0yiuMylUPezoQKrwfRMhechs763PoXMGHkvx1IPlrJW8r_3Q8P9DzOUiDnSnBNFUVKuSuK3YiPrClmcpwZECQ","to":{"device":"a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0","person":"bob"},"ts":1798825484541,"type":"message","v":"messaging/1","xwing":"aBTCpGDCOQu5LcplUENSclCm1PQNG8-xEEpY10dns0KxRJ9E0GJ3tvp83V0YvAmorLuu115geLF5Q2utBwdkvtlJaeUIThAWbMTMmlnJpg44EFZmsjJdhtIyisPLygCSRtVYQ-hlmyZghiEVgBkii9QN_sD8sp4O5bW5fTTczSzVA1MNiDajIW9xDcTdki3LKcEU5EYbTn6nawwPI38Pkm0IuFML0stOv0DgwJuaK-kQMuJJkj-5TiClBwVIOZytzlr61hi8sYsNtJytHlRW9EY8zapyEvk0Lt2H5-y3BMRdQHZhZ_2QGh49AK5nkQxINfFm3J9xk4inKmpg4kZG-6skb-DTx4SHRj_rB15ZC18hL2FPbP4yB6fj0oLR9OFfGZgV41b-WU6qUXo0clq_l8AZ8IFD7zXV6m87iTQirhEyXsqXJELS0EiidFueNmZpv3k-E2Cl04LJuDEqM4XmKnU-cKz5wKDg6fHPz5VNLdAenpJDJh9c5HRcwjye9w5kSE9xFCDT9Db6fZvk80sTn6d2xDW4pBZqfnlRdIEthReaYHG9d9KlIJ-e1VK7wLw1RthY_Dg5K9b5jEFixR3gxA9h-Hp5YuBdJcqoDomblrCnjfbrGqEDr0y8fV9gD32HbFxpGdVoDclXFDq631_NyZeT7HSx2FiexSfro8GABCVC0bT4ahtl5WNUqi2-imIhjDopyv__fQg9m538aw_OSCKBPR5MSbEoaTYXfpz2g6cA0C0NqmuNtcza2UYxf9o67gA8pAHVh-Ei2PKGBGa-GbMXX_0S-v5MWEYmQxlHBYwulqiccVma5gKnJaj14SfFTQ-izrKr_DffB_9a_ODyjNlSCrmo09IWjN33boc5e3ibBC1Yev-Inhk4_YlZj5TeZiRRe4u8XZLcHWg3RjF0IQq7iYFYbPZHWgu4u-bj3lX-v4Ax22pYk79Lm-z7Bk4caqx9bkBB5aXDpOP0YNnw3PZDmYnl6Etu7RmdqoRDAaSIxYbgCn_nUDzRM1tQJlDhw8-VBaGyYhpEF58BhJOI3K7qGtan_Z7fQ0PkWXmhnWEZ5Ts8BZtgsJSlawvwVD-nS3ZEH5HEgvZaHqeQF4cyuD1mW1HaKfhNO54wHZE7F83asnXfnWBXLF3X8KRG6j0JveG0qcd-1BqG0T7p7Lvk1PHwxzFbFIC3yR48qdvUtormsDMaEKhcWJgAhB5QOuSXuvMecAvlZA13jnNwKGIU5qVeDd3SJvTpLD2KS_UgOr_neQlWoJgE_lXMaw16YEVugpyynZNtGEZurfr6mrYpE_MFTttDSdrrVdO8VU-6OohcRdakl6y1D0gybfwV7DFPyQ6W_Dz5FAPMwfRHoMq9yg804-hMql-aRLx6886N-_ZuC9MD7HKym16YlVbCtHt91iRSjPvxHbWGnS4WhMGyV3l3P8MfbFO5EQmu8K7UgZc"}
\.
COPY messaging_team.roster (team, seq, hash, entry) FROM stdin;
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	0	jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	{"by":"QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8","founder":{"enc":"MKl5Y9jMc904dK5KflbujPoo__mw6Rig7GbvJUf-VSk","label":"laptop","machine":"QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8","person":"alice","role":"admin"},"name":"demo","op":"genesis","prev":null,"seq":0,"sig":"PFxL5WfQ9HJeEFYYEfk_5Hb9h_CubPUC0mp6Icbl7xKaf6oK6UJTmJAfsNMm1GrF4zv4RrTWfuGqsV8hAqNaAg","ts":1798825476049,"v":"messaging/1","xwing":"ZGBqe6q4N2Bv-EgV-WCnAghhtipyx1tvUmsGN3e4l0GLMYUcsOiuHsiPheKjxaZs38sw_XtIj8IA-QulRtJwOcp5KMti1aIKLRgNKqlGrccvUkGuDJlMCIySLbRJAzpllrKEgPE2ZuAz0sgWIOdmN4WkfdInXQyJbQEDAygQKvXNz1LJA2cXA3x7iOQVDlJoJrU1VfwcKiRdbgw-y_fMlFF9VhBD_7rGpukoyIC03RpCYYtnedlqn1NQujnGP1qlF0qwsAVbVLUcYadWrdojq4K0XSNlkPUZO6gvhAEDNeOojDBGkvBR8xAZvxSaydMv1lBkBzcOZ-mIK5GYGcq9p6JePwgomcILO6LH3-YL9aJB0Lc5hCFk7UtCayTKZjsiJvQFdbHLDIYMJCi0yABAiDt3ymEvlrJsV-BOPrQKJqxM2iuHXPzMtVOMrBiaFdB8ksl8MKVP45Ban4oA9lSxiDWW8TjN3JxNy4yarmAM6bRhl2RlwqLKmbgcXiusxIUjqzMp7vFIGwCHvuOsaQaTvebJWWCeGLGqMmGNPtnKdBYFGIES1zvLYKYe1MynnieOFhm-ZEKGSMgYVttlySSwJaQj1iNx96o5UKKggvAowasz2XzLEtcRAvmerVArEOxi6xmdCAqYRTJbXfc8gNsT-2JEQlWc3qkCTlU1F-rKtror2iuw2mcF1DK6yIHAwQjMLZFDM4USOGKjieJYlkxbRtdQF5gQYGY4S4QyyOpcbrK1-_AyrLXJHSldiHR-2XN_lTjNePtL-wxOxiEya5jH6PY4ClJOE4x4-mRACttHY6YshPci2VFuLGKuE9JJBLkiShsoIXs7f9Qj3QYt7xclCnmUAehU1UWRnPlBsUkkgYJNDhWbOAuJBsG6vMYokEXAmCpKOhKFgIsEGdo5mlgylEGHZpxD15aUP9mGkkzOnrnFTxM96BEtj3JJ7UR0nWC9qPkOiphO-QRVl4wLxnh5EBIA7kJBHszI4Ioii0exreQBKClL78K6yWhDEXM_ZYTFV8KSAAu5iSladusuB-C8Iwag2ppP-8jCERAjW6OqDdsaxQiongGlNxaD0ZWZR3l8xnM6R3VERXaR80CE-KOQknA1nsyRi0ZexDtk0kA0yhM3XzNrTmRxLgmijtVID9Wd52hf9DJ5pbRrGuRbtlKWejMCwkeaZaqXUmO8FgcTzAhHFPGtDwo90pLFibwBqHABWOlaniazz8LDj-srA5R1ocGbg4gEDTyT_EMYvOEv-vdpJ-oBOAJeF6GSnoQ4K9GqISVyH5Ngp5oV9pGSojYJoEqdD-eK-3GR8VQE9GxBogiyAeWa68QQssZW81if6EqgXsU2TsMabWmvrJdc6kQ_5IRTqHIaZwGwK9UC2QOqxBJhSYUEQjA4skGqL8yCmTaR7nsdlAIjh9Ah-bQh1TrPLUxFtgq7wkqXfMbCinhCu2JSbfcC1BrB7eU8m1Gmc3obssU2qqB_HPI-sMO_WlYIKgsQbJcIxKE2DuOYPqFM6dd5xEec0CU9khnLssJFljFwA80WLCpyt_QXD09KEPaaUhGmFq7247MlpcP-Abz8Aw6C358cK7ZPwoqf7V2VonY5chQk6fUWtxvcJgq4syWMUg"}
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	1	bMZ1GVqJ6vgeXJs-HsdHj8QkTQb-Qzn71Iml6byMjMc	{"by":"QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8","expires":1798911876148,"inviteId":"01MB95N01M7E4M9FRR77ZC4N76","invitePub":"pJ-frxHPAY6S1dc7Qfp_ewZUMTzPbC3In7h2UCOEUrI","op":"invite.create","person":"bob","prev":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","seq":1,"sig":"McIMw-sZ1GhThxEPkhS4pavSyZ-7mG3ZKAR2lzt1u83l2KdHKKnYye0uZ4AsnNN9dmYoheDyGjkhBCJ8maq6Dw","team":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","ts":1798825476148,"v":"messaging/1"}
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	2	ZDR4edQYDd8GSSsWFd4nJ8m37DzSXuMSttSpvu2m98Y	{"by":"5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA","inviteId":"01MB95N01M7E4M9FRR77ZC4N76","member":{"enc":"uUpkzV_3zpBLxy0KdkkJucD3EQ1lHKnbNCd-BFStsl0","label":"desk","machine":"5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA","person":"bob","role":"member"},"op":"invite.redeem","prev":"bMZ1GVqJ6vgeXJs-HsdHj8QkTQb-Qzn71Iml6byMjMc","proof":"-bv5UQYJgaAQRVkWWnlLG2nZtJ2fhdMntaYen-k2qN5HfvD23P9i5tNJwzIW2TJyNo8hKzvHUk734TWQl3OYBA","seq":2,"sig":"YtHecZo2VEGhB1kxjwHWDem8Ich05XdkTXp4QX7G3XkKYqzQ6xslLBrKrBHGjZGX2OaZ2sjA5j-3rbc1Yc-CBQ","team":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","ts":1798825476196,"v":"messaging/1","xwing":"UpNdTjgIfOSUjcG6mpohPvxXULG7H-oMt6l6TMMwIEFJa0VwHNdBveKm2zY4DUJYFniWRrs5ddBQczUDV_SZmGJ-YGWYRhsvOKYJWyZ1IjOz8tYQqIk-8QIjaCyi6EIX2bex-sbJMeW8gJtAIvaI1LkbXULHyrANxHYsoNh-pbvC3osr45YrWIGkDEBdAiG5wxZh0kcNHAjO3oIDhievlnsgBzFpE-KDzWVS5lEq3mCzg5nIAPFpVeWXYqxlHEE_6thmIIINmjp-l6V_SpAsLGVXb8NXvKpeLIEnHwo7X4y9jJhvPNG_ZotVqBNNz7vCU5ZwRJBE1MA2kVB6a-oN-_AQYEQP2zxGZzpRxha2YZHIxZJr5Vcv6fpu9Wiu_khv-hM8IZJeMaLMy3y_lLpqP1vHQdEVuVp8ZsBJCihGwJMjepIe-JR2BYAyNhHAwywRFkht0IlDUChJPbPGouNG2mHEtuKwPTtfUBJx8bUXnxuwKyJcIFlvINyTGIc0kklqgVw4wxI4e4oRDuS6oAW4q9YkZAq4gxCQcIiV_hx8_RhYyBjLi-k_nWsnHTy30FfM-TWdE4OQbvICbYynQWal-waIOfO-j1ciFYQb0iBLVyWmdsZT5xFqrBFlhqXIHxESEROBtzKpg7p_Y1gEBpwcN6yDM4tEI9IG5bFPbojF2MAw8pB0HOYylOugvMiB4TdpX5qbYCnHxxlCd5llCMJvovRhfJARzJtbl8q1zfBI0rOowgOex_OZ3daffQe5q9el_acwYhF1T9memlItlmmGYUJ9AE0VS3BaQnJd3oMI4xMZ6ebGjbRAfOsry6tJcbix3uK97gbAF_OQNZliCWo-4RSqKHp3ddFtvZtOdkG1ffG9S6Y2P4uQAyR8oaY-ACqP_XmlIhxCDtA_WNabdvrFxlS_xFBO-QqXSsW4AugHdHhm3RMSbggJvrU4JNZlUsA_TqCrtspL_egO8mgpVwZ0JCLCH4qI9rhKPte6xFxm7gqzVIdfcVRrJzZRGuzBIBc9xSzDVvVgWVahAWcnabEOgvjCA6l2LmidyRy_qFBLt9C9kMm9MNYp7ZkrNLsrBACds_ESyGBOV5EYBiwK42itJ-QPkQG-ZpYYuQRAfDOPybVLT7kX8QAbPBGicbUUaZubmPwI_pgcz7V0uJjLDfSd-uIc5Mklk1qwbMDFefigK7Jy2Cl-V7BsO9dnGFJ-TUI3w5sMOvFQAwV6CRlTlAar9gCOUVlW5AEh4poDJrSaMeqKB-aEZBJOx9U0k7iaKxkR14yWNVoAZ2UmGAZ3Y1dXD-MjnCdDmhuqCbUq6XLE_IFHogR2NQSuW2GhqHcdsWAma3qZ2XaZ-Ow7p6IV9iZPR-Qbz7atX0BDeCpRGMw7WjuwSPMwnoqfuTqrRWCPiFmzbcd50SuMzsNFmCUG4Uwx6uSmxcFamyKyEWonrQSY9mQOd4hmrTl6R_cfw4kj2wVoxlQ1LecMxDwzi4RegcRN5QqOKPqkHsk9l4cQpeltv1TNZEduKDc2nDY3HRVnroXCzbWucqy7-UoS2yBo8lceQu1tCdfXC8jSwOWV7euUIDgEE8_Nzu2AygQzNsKJbNlQB5utoUM0dgqhdH1EQu5rXg"}
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	3	U8mobnQbxPkPa2hfkAewO38hJBxnGW0QjLVvOkMSlog	{"by":"QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8","expires":1798911880908,"inviteId":"01MB95N4PCCP4DY8WGRD36AN7T","invitePub":"n55nmVaPOYHqFoP9FYbHQiO80hwjYMgWY_Ys0FvJEBA","op":"invite.create","person":"bob","prev":"ZDR4edQYDd8GSSsWFd4nJ8m37DzSXuMSttSpvu2m98Y","seq":3,"sig":"ly8yphZDB_XrvZiDPPfhNoxwqAi9_sjRFA8peqov0w1w79tBZTSplNjWClWl0RZYsi8ipu7nng0O_I_7kS7fDQ","team":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","ts":1798825480908,"v":"messaging/1"}
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	4	cSazEimzSf9PnfwpNV9vqplgComUlYdl9a1oEn5hkIs	{"by":"a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0","inviteId":"01MB95N4PCCP4DY8WGRD36AN7T","member":{"enc":"p7kfhttB9NBDnKFaVJrzV1wwb5gr1xMAy5UamU7-gjY","label":"laptop","machine":"a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0","person":"bob","role":"member"},"op":"invite.redeem","prev":"U8mobnQbxPkPa2hfkAewO38hJBxnGW0QjLVvOkMSlog","proof":"If6ZXWrGj_8w0u6zgavz-Wrl_U-9-SpKFq5gzGt3X8c6kadpzURSOoJ87oEyJQNtNsZ0uRWABdZhm5mHU936Dg","seq":4,"sig":"a7qDbou8H9LXcF3atMdpYb68l7asVFMGVo8ftbBveHWHLe9htWcBv_nMm9tNuSYBTotAmTd4eee0hJwjBQMqBQ","team":"jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M","ts":1798825480968,"v":"messaging/1","xwing":"qYqhpWJnPBql7UNyqbZ_tiacW-VuJ9l2lWGD2_GE1XYBA4i-1FDN22wrl8DCz1lYIUcD3KVyILVSXoob0iVeaqYjPyymIMdjjecF9uhL45Fw0hjMu-mZkHBBhymtnqYU4rgaH1qAlpNA0JNJNuGypVHJXYdUmJd170Ns7pk4UYIGm-G4znOU1zmSkEWvz2IIxwGGtnUkrAF8C_w3DTlOvFpKJZC5IKpY6tgCk1eEj6OHdtB-LCFtPfwbILrHW6HGVYS3xlkkCDZrlbUzVVIrcxKGPOGhIzA2vlCvhJYF2LdXarWS8AVvkuaIHbkU2rq5rIRK_3I00FODFSvAU1eoxRIlKKFIosiXCxNXzMZEl4SvV5hOIQu-PsYvwQA5FDizSeSjEmk2-gElvldPf0ZqPvAJGnIywmdNbqcmy3Yodkt_FLumRCPDOld5WyoGWlYkhrF31dKCejkEVna3AvSsZ6RHjmKblySRMBKCjVgeV6e0eicrThWWbaPO9NwjeVJvXRqaMLnLzNZ5m4GqmNeBBXZXeWKjWEkuwdiu3hCfrtmgnjlav4RP3Vh82xXDnfYukpwjYvJGIbRSf3mveDwmRIo1gMsQL2W-Y-iClxk0sRBhddwpUKi9PXKf2ouJwkOnwtdzJYFSDCdwfeA5-9dcPmcWtPqhjxCm_8jNC4dYIyt5YLO2UiJGW-B_8QMPczzHvsUIOTOl-gAneRfBdMV3_fs66beCdBJxl6dPIOCx_lsVIwwD7Hqc4DzHPTN7PJk4orcuNkJrXcjP79hxubkFz7Ikg_s_mwqfhTAGPcqG6dU1CkvC1ECdn2Mp3EYqsRfAKJGTDiQWZsegNaO7s7ZrQYKQWAwBSvyiZHJS5JR3GvI95fKg0qtvp_VDUENGMvsB_FTDyVu3x5mugDp6L5EGPGCIQpYlT1ate1UaIly7BxR8eGEdpgIxWHeLXbAVy8FFItoIDpGDz7Z_v5QHj3Wix8TBgqANTOFxsXoZNXIzCoSEHVOVbFSpzJxuXBkmssZwjOGd5ryShndMXPw4JiYflENjOrNyVwEBi9OO8ohLrONiFxZuDjw089o7o6t2A2qAPPhdDzY_O5GVxBuRohRE-0cAdXY-EgGRXTUuqfkLNpCNQMswsgY2CTOxBbVuQjdiIWIBzuen9HRDQwMDGvNUgNVgJSC5cNSYLpeBA2GQVKvCdStq9zkZZbkyCFVeYuyxFlNipyzEoTc26YvAfFJC-EeBwlkagHV2FgAMZDG5yIe5GdMLHSm2N8FdgoGe36KPe3eEEoAlmdeZRvTIMGFw2dg_GsasXNYZdvwjiRdeWPQjeECR2Gao3zGhwqdJ5Ia5PeDH3rdyMLetz2uWo_CxWcKjmxFSIZBhDkWRaiNYcIhx8PwZNlOi4ofAXdmYHepd4peMabkqJ_lFD-lu-Sua8UFmmoFeDSReIvkwusNDWMiz2cMPNeSozcIMN1BxHeMj3LqmvHQpSXZ01LHMCMMDvoApixtT1pBAojZsuUM8DhY3H6WcX_Mx-ZAxxvKaSkFTfeG9JDkQDw9pEZ0CXPRMCFUGIlINcBXzJR9DZ_Ccx5N1Vwggr2CZhK0mi0cQUFxSaHBCyqAClySpQaxfJRdkMg"}
\.
COPY messaging_team.seen (realm, sender, id, digest, until) FROM stdin;
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N05K28FHH64ZQ6Y9ASYK	\\x14365ebaa8fdfcaf22cf6daf56e9c24e66acdf019c7292a4a64c2ad401e96ce4	1799430576275
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N07SF3CNQWCQTWGBSKHG	\\x54d06a43393d9caa55476c6816aa6dd7d7683f21b564142a7fcb122175cccd6e	1799430576345
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N0BGQF3627CKP7AYK08N	\\x81a978dd55a1e5e6aecc221422961b33755069125539aa393df09adb7b75b987	1799430576464
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N0C0AGWQT04SP6JSFWWS	\\x7dc5fd3690db8bb5292a447f66536774b548f7eb3894c9b8dab288b2af94b778	1799430576480
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N0CK0SCPRMMYBNKRZX3X	\\x444b0b3ab840d58ebb394bb3829418a091d2e908d177e3831220cc43d26855e2	1799430576499
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N0D13HM1H8VSC4EYPMG4	\\x3098a0ebeddb01a780a039b2a9f3d3f553781a73d2c52dde79c1be6c9e91c5fb	1799430576513
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N0DX5ZAG4ER03FD6DQ1Y	\\x74663fc7b3b32607f4384b026b0cff7fe9248cb733f96a7a51cd17fee076b052	1799430576541
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N0E7P9WV30X83D1KCNCY	\\x8d65e8589aabcfc35bc81936fcc82ac9e92ae5e556d9a963fd72e840f353f35d	1799430576551
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N28B592RHVWBKBDQMHWK	\\xe9082dce2a352d41edcff3070d6c72c485e18ead74a09d04aa554d78af47c9e0	1799430578411
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N28ME1163QX1DCNEY6KN	\\x6027fcddef070b77b2d7ecc46e4af9d59c9f004acac0daeac8fc5811136a4f15	1799430578420
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N2ASCQEXKVCHTAP2S4JB	\\x89630b5f443addf7063563aa353dbb7b4121a51739edb0cdc00bad950ce95c6d	1799430578489
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N2B3N6AM43D4C3KEAD0W	\\x131c691ef536201498406cfd8817effd44afc95e94d688ba62e802cfa6747aa8	1799430578499
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N434FXYE1ZG3410QHA8E	\\xb10ab937cbe9901658c1c117489da7b1a963f75da555ab27954ed78c744df8b3	1799430580292
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N43GE94YBB2YPS9G8STV	\\xc28982069ae092cb3d3e480d7451d7bc1441d5c10f753b6674271cf47a6d96b5	1799430580304
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N4A9JRWHNFKRTTGW428S	\\xc4f82635472d833e911cfeb5bdc76f19f9bc98ac5c3ed1a4d12bcb4321cc6a42	1799430580521
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N4AN8JCR0QBS5C72RMNX	\\x3a82bff56e75630a6b321d13a70a3d2d9c325360e242105e9158da39b21dde3f	1799430580533
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N4RMDSHKBXC4Y9BARNB8	\\x3fc8dfe36e5bafe4538db089b3c407c3288b710367faad12e3a5e9b714077198	1799430580980
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N4RMJPRCSFTVG9R3XBY6	\\x2bb6a2a9ea3f4574f2a1be42a2d39d2135612e24b3bc16c715ef4e7df4eabf9d	1799430580980
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N4RP0KWXFBQEKW9M0AK0	\\xcfbde7ee8e63ec750bcfb1f062589d76b22c3ed2e3eaef850c7a0a685f083022	1799430580982
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0	01MB95N4T0RMW18ZTP1EQG08K5	\\xb377cd53b3f2f43c769db75ba265c922e34b1cc8f30960ab50c608033aa49b1e	1799430581024
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	a6hCq3p7Y4n_1s5aNoEImhaRar1gtTkYaQEYJu3Kg-0	01MB95N4T055EPZV9TD1FTJ2VR	\\xacd9ef9cd041042e698d20b69849bbb5579e78f834a5b39e289025ca61dd36e6	1799430581024
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N53G79NY3QZ53K41B68G	\\xdb4d8f84ebadd2b234792a9154ecf424c5ce45bd1b0c56708d9fef185c2a6a1c	1799430581328
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N53GWNMDDJQQN6WMKZ0R	\\x0bae264be7bb3096b2ed536141c9476173132838dc627886faf8cde11afed425	1799430581328
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N54V4GJ6S6HQDAQFR69V	\\xa3bdcd3c25c81112395215ff9a0308506e62bf1adcf5317530a43f5cb048f8b4	1799430581371
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	5k9Q89yA0tEo1r56zCh42UwnctAO8VbEy3CCx-NZiPA	01MB95N559ED7ZJE4EM6DGSDQX	\\xcc6ff0d4c3937850950938272336d759d0b89d1e4a0a46e3996a399597b1f515	1799430581385
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N87X7MQA79FXXMSE60P1	\\x15f28c5385ec5d468a1d75995ca2d0809a1a5015eabaaa3719dd75815522d18b	1799430584541
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	QJ6qS7NMetxREMUhi2qLVUGnsohQWU0kkq6pkI9GGq8	01MB95N87XKNM9QV4DWE7FT341	\\xf549f322d06ffed89ca03f72ee1110aeac1c67f1b2fa5c0825ac5c86fa1fad66	1799430584541
\.
COPY messaging_team.teams (team, seq, hash, at) FROM stdin;
jszlWsJk-NQr4zsc0do7cDVRy7oDbCDvYkG7Fvbs41M	4	cSazEimzSf9PnfwpNV9vqplgComUlYdl9a1oEn5hkIs	1798825480970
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
