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
1	2027-01-10 07:39:44.875447+00	1
\.
COPY messaging_team.meta (key, value) FROM stdin;
generation	2
min_reader	1
kind	team
write_probe	0
relay_id	ws://127.0.0.1:8080
\.
COPY messaging_team.presence (realm, machine, person, seq, exp, env) FROM stdin;
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	alice	1799566774822	1800171574822	{"anchor":{"hash":"Aa0_Oyic0Q5AFccBBAZGVKbq-5JzoB199TzfVkUGVYM","kind":"roster","seq":2},"body":{"features":["tasks","approvals","own-state"],"label":"laptop","seq":1799566774822,"sessions":[{"agent":"cli","client":"cli","since":1799566772828,"state":"idle","tier":"pull"}]},"enc":"none","exp":1800171574822,"from":{"device":"VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA","person":"alice"},"id":"01MBZ8KMH6WDGHTT394PV93YZJ","realm":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","sig":"6kSZ_beeGyyGVox0sbxrQFfVeYhMFhxsYtUZjqwypUjK-j8jG2pM60fngYxBS3zXRjLBGtYt8qmw72jmvh1MDg","to":{"team":true},"ts":1799566774822,"type":"presence","v":"messaging/1"}
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8	bob	1799566780464	1800171580464	{"anchor":{"hash":"u_0dFvYmRO5FFMhOaojAgHhDTtp8IWre9l1TUfNntAQ","kind":"roster","seq":4},"body":{"features":["tasks","approvals","own-state"],"label":"laptop","seq":1799566780464,"sessions":[{"agent":"cli","client":"cli","since":1799566778456,"state":"idle","tier":"pull"}]},"enc":"none","exp":1800171580464,"from":{"device":"5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8","person":"bob"},"id":"01MBZ8KT1GZ70PJ41ASR5ECQ0E","realm":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","sig":"yD6No2YKLi_ihoQmxZ-hTNzactsos-pE9mD-IRe3xm4mn9cIRwevJls-906NEEZClHC894eykWkZYe_NiXXBCg","to":{"team":true},"ts":1799566780464,"type":"presence","v":"messaging/1"}
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	bob	1799566781001	1800171581001	{"anchor":{"hash":"u_0dFvYmRO5FFMhOaojAgHhDTtp8IWre9l1TUfNntAQ","kind":"roster","seq":4},"body":{"features":["tasks","approvals","own-state"],"label":"desk","seq":1799566781001,"sessions":[{"agent":"tests","client":"offer","since":1799566778719,"state":"idle","tier":"push","wake":true},{"agent":"db","client":"cli","since":1799566773271,"state":"idle","tier":"pull"},{"agent":"cli","client":"cli","since":1799566773016,"state":"idle","tier":"pull"},{"agent":"api","client":"mcp","kept":true,"since":1799566777398,"state":"idle","tier":"pull"}]},"enc":"none","exp":1800171581001,"from":{"device":"BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio","person":"bob"},"id":"01MBZ8KTJ9ZY4F09MAT2QCHX8X","realm":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","sig":"-oCHbZlmsvcTIjIHh3m_QqRLoSJZvaeOlOI_DPGc28ALf2ZZYwr_duUP4YI-exMsGwc6ccGAOglgEcztRk44DQ","to":{"team":true},"ts":1799566781001,"type":"presence","v":"messaging/1"}
\.
COPY messaging_team.queue (pos, realm, sender, id, recipient, bytes, exp, at, env) FROM stdin;
31	ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KW4106FSB9PCZCJ6KDNG	5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8	2802	1800171582593	1799566782867	{"anchor":{"hash":"u_0dFvYmRO5FFMhOaojAgHhDTtp8IWre9l1TUfNntAQ","kind":"roster","seq":4},"body":"kh7aIggbG2FzsYjVmMW2lsVr7ZCHq4DP41_6R3IJe45qRu0KU5PmR1nrVO0wBfHXoFiO_ocMJex_v37e_cku9a38-js622Vyrfyi3apjUmUIOAHY22W1JHLs81yM4xK-LRmkaboWROIU-easvTqRGZ3ElDGQqD7QSyeIeR3zVI524S2bxLo6eLPUVCSrGPxd25DGbhSgcaRvHHQW6GFS1Y9ic01JGoL8P6rlylK4H5RdJhNaJHy2tVRoROtQHslKr8iiLnuL1WnArSHRIUrA12decCTb8Fvo8i0lE11keoq0xf79a4U7PZ9uDwAJvpZAeKEs5jS5DcbcRTbj0Gz9MJ33GsFLzdRWwwnOcFFclKIZ91rzPGM57gpIUaS_ZoeVmYDihgsLJSx03GxScLUHGwE1j8uCmYJSXa7ED2w560IRbUqnafocZkd4cTBEx_T-AJlXMvityqiRJNmJTcUCWXuOxk8GNE12e1i6rkcMwnJs1WBtqsHNiMdEISBH9hJ18_Gm5e6JV--sGmbMDwHsTQnLffalbE9gx17GpeUivf9u1Suq4Ad1bzn5Ld8NKzlXHKQt_kaeCoBBW7kNjKdZUUfgcGi1Mv1wXBJ24og3VxYU741kliRUaqmJ3Qd9-zMCP22wwM34JDpHX3BxXMUMUF1IEB4vwVJsD3fOgh3Cpvi3CDz_28uwv_ZygfoLDWrU","class":"contact","enc":"x25519-aes256gcm","epk":"ENdSFPRsfSNuLFJKaFwxybOsBOP7S4CUPX_8mq3Fcjg","exp":1800171582593,"from":{"device":"VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA","person":"alice"},"id":"01MBZ8KW4106FSB9PCZCJ6KDNG","nonce":"K3dD_Tmw4EGlJhaJ","realm":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","sig":"VQwiejPnpt2anC33B34GF8UvBNrOgdp8zmT6WI1QAKdm_8x_8chTdgup3XOxAbdOY1i0jaLVr-sFS-Agq-csCw","to":{"device":"5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8","person":"bob"},"ts":1799566782593,"type":"message","v":"messaging/1","xwing":"dV2Y3DuoKr-o14-JJaVp9LHwkBW45c5jmXYqNlpPV-3PEDegTC2GN6hxpleFxvwynUii1xPz8bP2W1ESN15-USLhhGraRmWn6GxGxGzXNb6KcZUr1inqaErDMsNpsX0y-r-o9Hzp9_rQtgnd_fGjTn2C6zmSyH21NbM1MMnDQbDBOlQ5VsylEJZyrPYV1eRuIJjXitONDPZIlmR7CUE5aAjFxGFSZazmP5Vht4P56BHZKuT9FzYdydkXtyBRQIpH9t_htQ0sS5g68KhG1JnbdMmlgIRPUyNYegNP5LUX_JimJgiKY0aLFEoMlN3u-EPJEIROuvQ1ij5Prt9rkObMvaznBtTcbRG2n2Fvp3lyR5SJZZd0xe5ByzNMlcDsr49WJGDcE-OTAAZtvMIS5quJYLhMk2ltro-YMsdtku04qOBSb8xdRUAYWGJhnVMv2T67hK5KMs_yXjY2bPQbN2VTOh6JxyMoMPDV-ZUShpvMMZJWGPTHArsI6tSJitibRzBXsh65sTTtJcSyUtonYYSmW-plmtEU5zdz2TtDlG98qcU2ByGnmhjspOPxJn6b8P1-iiBiuZ15k-FCz-Sw1L4KrEsQ4DNYo2uZRBpUbgRiOcsmdQF2y8yD3guCtXTZZ4hOOlI8s9Z91Ed_7KIz_OR0N9HIvI90vt8z3Oyz9weESzGo0G42XRxY-ILgEzW9e4DX_X-ozpsSzS7mMyi3Ei5RQNomN6Ra8JkI8u9yMsdChoOJSZrgAj4pPtjuTWskJkLR5UfwJinF2lgBHaYj8gq4P89IeeNW8q_Z4X8aeACPdSI94ZbA8_e3ufDGYKXoZLMQWzZAxuVI45B9tvJLfxmw5EJ_wFZ-NbSD9cvAyw6fBNF33aWKR6dqtp-bFxQmrwv6pDQXt6oojQJsMJYaAwLeOpWgLQz-2mC7b6psmPZFjhQCu4zIHKzC-0EDYOXCxxugmVDQmJtQWVVMZMve2O6qihgjfbRk7iuxeyaeQ7wwqB3Li5DHV-h9M-q2n2AhlsGJixw_L-Xd4JFRu03c1DNHTzFa0LgeOaWjXTS6_O3uSuUiLMzj14FYtqOsHrD3Ge8aSESSBW22_LSLhcqokwhq9er3s_T5Eg7O6FpGSCASCvEazOnc5_9_a-3l_cT6X0sZGFXc05PShRMoqiGvo7caE_2tJOgOxPnTGGbjdO6LjHbvVSYHp0Vzidart1fXsbsLoTVwtoz2qcXwiU0jw4CklRvAEq4l6cpER9ZYWquo29sajQy47o8bL4-7MKBoWeBOQfJ6a9c-xyGLzIZHs-nBgDEyW5S3ajHjG8yMhRP9vL-n0n-0pI2j3FhWUwYEKU3klHj_YcpyJ5kGPgpG80xTyZNNJlEi4ZPpto7ebc8WQonMOmJiTTQAsEvstr2JKfTvcEFZz_eWVNHDIWNQI_oHQqgftCEsvDqhZ0NBJCsdFe8"}
32	ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KW415GSK7QH3N7W6468A	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	2802	1800171582593	1799566782867	{"anchor":{"hash":"u_0dFvYmRO5FFMhOaojAgHhDTtp8IWre9l1TUfNntAQ","kind":"roster","seq":4},"body":"_MvvCt19Gn5jNAT3bFPwmEya5HfFaBuCBTGDF1bHaigI1_o0DIy0U1XuN99EP8Xcf3Hz986u1sWYJMzA_iAPjNf4ch_O6tGPy8UnwCLymdkRMLIjQL3ccOKJgxEJG0jGrJ2gJlfvL7uPQ7EhcIg1DVBsUNCofzlW0Dxe0B-1ppKXSReGN_6ig3nifhuZpgAS0_XuRLG4beTy6gctsM9a25_T3HRa1s65yDjNwp-gomyzXRg4v2cdQpQKsnxxXCxbsHtxjW7b7CzRHxngzV2IxIiD9Dxs-bIDOkYgF07KWttN9FQqevsklqQw2tGU_ZpsIVpz2DKPr18qXMjuysPM6k2ao0HYQkiIvnDLsN-jFXsAWwXTeG_S3vhNRIRUxgSlFuOj5lYsbHwE_bL6dyE5BkbEC-9PPbmG7uvsUMsYCRKOQVjWY1eySp2dD7d0kJnEcAzMUsdtsGwJcMVwhZj48uaeCp7ULBx-Kbze-hYGaImMgtdqR7BIPzzGWzpu9mW_V-QVtpONQu4phWrm9Aikuk2mkJcfYFlqQuzkJ2FpFXAsDFJIbJQRAv4vnfpWz0J4C7XwCFyKT9NeInTgquhmhkp6G6IwB27P4MygFaWtnTjD6SEDkuuGAaZhVfh3-cPM4Bb9Zhouaf911GTcdFj3iJdIPFDEtFVSvKSGsyKtQ04RZE27oka0t9TCHE1DyBEN","class":"contact","enc":"x25519-aes256gcm","epk":"WehKCr7CJFzO8KNq2clZez9CtGq4UxjdsAkt9dmjZlI","exp":1800171582593,"from":{"device":"VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA","person":"alice"},"id":"01MBZ8KW415GSK7QH3N7W6468A","nonce":"jWutU4DlYt0GTlPg","realm":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","sig":"3FOx3SY51ktow1Cut8mOkBu38J8-jK3GAEjj-9i7XaNvaVmQtQLJ89k2wBB1xG_vk9rLgjSqwyXr3gyMyhAYAA","to":{"device":"BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio","person":"bob"},"ts":1799566782593,"type":"message","v":"messaging/1","xwing":"2FUc2bCXwCF57lrwHzkWvC1CLiAr9jw2URsuFGIRZW1An32R246t3IH3NkbDnz3KY3mXKYHXs1bJ1rPl_7mWxRlCLzTqqIOQiyWApNOeCjU-ZmGqFIfIjWoIv2dzQ2PgdG82eBMVNkheRsBHNd1bhqaa_B9b3_w8uwoqnvD4HS3SoVGkoV3D_vEBxVgWQeDTYviBh6ramRLeGGTGQozJyeBsYvziBJlRE80FLSeLBZT10JJ3_-_96nlzDRVXyDfVIp_AAaMi-B1vyTyjiiSh1cuHam9-s0Dj1wutc1eJDtC7mKUvV9mExFiYMVyreRdydK8z8c61M6bt3LGUfrQB_goNXw0m42QB1xbl_DlqjQ504IrwDKNTC0cC3_l10dh_KS1Fg2ow5lGbmTwoZy-H_0mDuTzM2zTyblOZnRRLq3J5qZrfxqIXR8Hf3j8n9a_uwyihNeK0cdDZkaEXZcxc_AI6fDwLN3Vt6sB9bSxXiKzY2QV8pOz4huMbt_eYfs4k27riiqECqQ_RYyRBB5kuah5TsC9IWNynu2RFNHsFOz3iVtLdOTKign5xl2mGD7j-jb-DeFSTZl6NdlLZb97TT43k2AHoy-UEYad-nHKPvCWzqz4_5JOPahflSbtvlcyCzj5rRhYfsqzlAc3O7MF_qCrDz1YXkraZidIFWw3gMdIcns1N1gygmu0mcLhGNoIjrAnXP8O_y7JrJ4cH6KvB9Rrqds9ZQEYURfSOme4aSTJZuP3R2GtKCxg3emri7NbxMK_F_hQOEXZYiXnm8q7qq8sINm2CA1MmPhp0Y8OaJesz82i0aLMufyG_OitINtR773x5feoir-Hf0oSeDRM6HHVVe1hImcCNqUJkE35DzaO747r-MuyZ_fXI9KTdxI0w4YudDXJRSUk-vlLP9PNUdCajy35VY7wLHya0rFvHEQNAyNa1BeH8vKqrxjXghuXqOXJK3RxpEuTEsJVvRoZKgahozVa8V9mvYs8gf9fqCl43Mmiy0vsL8Ovb9qTH5MOYkuiCleOSylANy56O6YffFLTpr-p_n3PwPQ4K5gHkbtdml4fQt-Y5WQP6MHa8rF_9pz1oNhTc57GcM4sEI2YCXxoVcSprURCzMSMLYNrsZCEDjzhM6Ncp0_b6rSGsuQzZ-9NQpjgTU6MPcH54FST-rEvnGQ83e7_gHmH4yZYWyUOd30qT-HSjKB7oEXhir5qbG_38RHvG8s-hOCL7czeiTp87w7Ac04AKU3aqBb1hjb5qAPrfeOPWwrhVXEkr43v27WWCgHmuztjkcXkSaqCPNTn2jfCp5ozQrcQueNRVcrJxbjix-NQAkXSYA1aZgL-XTsHU646qnfQb1EmmvI-dve4vCa3Wjd-926flG-bDesbJGvKLS_VdodrWmNfQeSemtohrRmhnRiURY5oaK2AzfBHujS20c15DNNAag9GKWE8"}
\.
COPY messaging_team.roster (team, seq, hash, entry) FROM stdin;
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	0	ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	{"by":"VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA","founder":{"enc":"QQ-KbSdqDOhkgkdEi9uDNmG54NLYeIpFtME8iHQ8NQA","label":"laptop","machine":"VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA","person":"alice","role":"admin"},"name":"demo","op":"genesis","prev":null,"seq":0,"sig":"21au_AWMexqzmUt7SzJCKQrUiijNU5XZDrwJpMbI0qNsDe_qNIwJ9PxNQpql6U2eTdMF51ZszN0UL8cY0NNDDg","ts":1799566772730,"v":"messaging/1","xwing":"sxWDL1FQ2csYdcBIXSeHwjsIngwQb2pF5vhtzdylauVN-qALQvyhwnq9tmsJ5cyXjQZvi8VZpmUlehA-uuI5ZlefmjRaC3qbove0cbjMr7oiTAfGn1VUSvHHegd2CxKPBGmoOFQk5Wt5E0UsnzTKgyA60uJVVyy4rBJfHGdvwBahsBkth1wPi3UBV-HIg6tQnxs_1CCeLMgDjyDBKyJf9SjMoZwY3ECoC2sdrFyKx0VV_ukvTWkxtSPFcxho6It7TQUaWmkXW1qsaKMCLWSr2kYSmINvc7AdJ6ijbyyl_wg6EEFA_7Y8CWBMh5IdakhYJNwfPmVM_PpR33slQDMcmdG16XWhjFG8qopnwntB4BoCfaN23CNW-HMjHRGYtXU2SAu9oWKzgSs1jjQvs1vITAwZsfCc83SB3cGvl-fCiROg_odYrANI2serwzATmRxfhAVUJJya4_JjiDMMOnO5ukk7L4YICmQZztt-tYdtlwyeMNxRteAyAFIqs-KfiFkA2uoDqYyrDxqLSTe2BbkvrBEZKMFCU0aX8gcaWYYJgnaHsewpWNOlCKOtvuHAUekh09mduaOIkvqysFZ87ws8sRWdJpMNsHtoUXEngwN1L-d0I_QvDVVrRRJpiFtFYTUa4JzDIwcU63ax-jJ98oLDCCKphXoGf_qG7BQd2ZM510xAJ9G5l-xSR3MTgirPX6FCAbUlEYAzsbhcpzV-W7MrTckRi5HC3Hx9ebtrVOzHhRRBtDKJGbSCHHyjbbNPDvF43mRQW2iZeLy_3qST2qpL91pjKLMWg4i1grKdmXSS4VwoOWV69im3Kol0efwpTKI0ODaV24w7zKIdH5ETwsLJ6VIHnSib_hZiuTZ7GwXB2ptRB2RrIosHOjF0TOonQSwyPkF0uxC_3IJmHdF3mrp2HqAUgJOW8Bhqe8W0JNmqejBnodUAJKZgqgVoFlwZ_2CSNiegu9SrhAihN2uRCEChd2ekr_etYLw2tUcGttlUMMx7Z_qu3CuXTzo6kWIYIHh2v7W_5tO2umCwXRcgfvoWfsQlKrmyAXzKDnG5V0O2uvoxnTmXpbWVXOMoYEYmsSE7U2IBYfWPYYuXMKY6PbU3wGxpdKVwxoIYNKaefespT7qT0Gqrrsg_xAqM9qeC53lJHtBkqxOsGkuM8PRFB6GcocQWNsmlZottgomMfFc0VoUiecunJlhNRSrGrTOur_lvfryJxRWrexNMzEEPUzZi4ezMewwvuMEOPytBWUm1TzM5low3JmI64orLH_kd-MondYicnnhvCWIFdrWWKkx0GWewc5dAr9PJyrZFIdG-W3JNXEe1SopTtluXP2KhxQlQ39pYwrk4LEYE5xyaVjmSDJHIcjswUWAe-4h0W1ssksOnsFRnI4Yd_ICL0Pg_l9mMPcMC2zxFSMK3HTxIundzTjZrExE-yHwfpLKKnLASZEwZrXhMRhyhj1vPO8qXtbcjjpe557RQX2MtQtGBEqJzNxA5kdmSbfyP7Up3cneZXvZOvLjNw5ZYqLlpOMsqx5wr-ziAKhtdDjXPzjW8A2c5BoN7KjmylQYg7IlEi1FO4GRoPgg9UcsxF_6WPZVjiJTmbfgQ8eisY6oycJ6VsEsvDw"}
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	1	t0RWz30mim-kcNhDvgeqkA1FzK7lJ-KuMSjri_RyHbI	{"by":"VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA","expires":1799653172871,"inviteId":"01MBZ8KJM7JB30XNJQQ1X5K2S0","invitePub":"MWKafJ3MNMOM6v42gnW5hiRE6F0ohPX8LrO2ruVpDZw","op":"invite.create","person":"bob","prev":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","seq":1,"sig":"1l7C8SaVpSlv0OhhbKACTpbz__FMEn6DfdtCNMGFn3v_Y1oo-1bAcebfnNn7X0puRo27EAunVb03nMFumoULAg","team":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","ts":1799566772871,"v":"messaging/1"}
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	2	Aa0_Oyic0Q5AFccBBAZGVKbq-5JzoB199TzfVkUGVYM	{"by":"BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio","inviteId":"01MBZ8KJM7JB30XNJQQ1X5K2S0","member":{"enc":"HkzYyWMi3piLcWl-JKc6ZrlzFJKlStlYGFsKX-FppAI","label":"desk","machine":"BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio","person":"bob","role":"member"},"op":"invite.redeem","prev":"t0RWz30mim-kcNhDvgeqkA1FzK7lJ-KuMSjri_RyHbI","proof":"ri0iEItATEHGgJ4mgacqZtpcVp22_emzbcA6BItatl3GohYM7LMabj6fx4IPt84PMC_-A9HDtWAvSRwelhLsCg","seq":2,"sig":"khB9AmjfumP-Rt0a9iNVmVhlhtyZ6gyEbHo8K2qLXXec2YbkyF-1x4If4mhDKiDjpMWc8WNo29jqmup71Y5fBA","team":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","ts":1799566772956,"v":"messaging/1","xwing":"52Q9NddrnebHRtt9j3pahOurLgSHFndfkQiVGSFXljmAvVB0uVe0RclRp3QvnklUEzIp40gYbIi18zsflmIKdVpjwCeb6WOg_nlu7IMMJwIppkeMvjaQxNe0yiS0sOcZyvNVrGnNH0QAYJyGq8eAKPIXj0G5H5U9oLeZVKmLvMBCtGNAE6ktvUtrTmpRd6ZfqqNwAVI7EKSCsjZU98c752O7z3WvNRM-qlcJbCgNKgitJ1BlCchFeuQPUsnMxoTAiuS81gxpMEVgi_TDKQy7qnmxSUeuSyGV4JiihoE26GFsCXUEfFEcNRwLh_NLkCFppaMVo8BRBfyMUVAccMPEw6nPMWtHFMO9ektZLMMf8xySL_JlgKZObtDIC5tvzNSc9tW9VdpCb-iPN3Z9BHyd5wLB38J9rSkZNndAkSo5KnrDCJZlcBYM7yghaSdIjJex5GYVvzp2bvonoxhNmzgQGjuzbQLCidPDippONiGKOCVcJZLMq_WkB8wN3xcCImYE1gEqI4JfBpNSamE4jQN99iV41McrlcGRn8ed9Sy65DlveVULpAfGpaSWB9pM0GgS-POVR0XAHzUv0uEW9rtYyCDHk9UPsdLKXdiR-Wq2irNz2sa-VtZXfvh6UfGJZcI2mmfIWpppcXtU61EnRwB3ScXDk8VzJWU--FbKzkZDUrla1KKB2CpYQ4K7UvY0c2m8SxJHpSuz10tEm5ptUshpJvTLJ6qaPqCKWOd-MMqWXWVUM7uaxZQWxIS-Fokm6fBMInMpbNVxcAEPPwFgK_M0uXBIQoMgreJGoYSrCuSU9KNWjTwJy7UgypIYGVLA_3GQiezHCXgm4bM8WacUlOVMOEFcbNe0mTkV-Rm-GkfNElU4bnY8IOedw6eoM8YEsHV7aQMzGzQh4qzPpRckkzGmCqxlOqDE7GMmLhXMk8BXtrRI7SZ8EKkzj7qB_BWAykSSb7VzxKBpRjugVcAvI9C2c4w5A3sDddGZEnlxEOcj_PFotnbOjOUS2UoQ3KWCaQmtQPkapwp2ASQI9fOPHdGkbXJ8qQbN7JvAmlywqwRkMYVsewN131xKa1yy8dBYPeMkrgKOd-vHGApRVyC13uUBSvYeC_m8d5UjyiSQPJNv6vJ0hKXPgShdGYWpwRlgfwWBXHIJAVrK7MXIo4OgSUNW5UVin7KkSMBSXTcIZtBlBQFkaAl2R2Y9xQQHZFzPWfwt8kQYvoG3nEt_g9swNqKJn_nOnMGOzeEjTuSZ7lmm2xkzdlgFmpZQ2KJfmCmaD-tsBbrHi2cvanEEaSEP1RUMJoAmQiBPmwkUpnNYeAw8OiBT60GR8TCm7kxKysccyMZILqeIJsuGR0I-hgk1yYd90iZOl1Aob3NuBOdnUai8j6OvEVsOF5mFwbrPWHEyeqN5uvcFQxWjPZGdnVknS0Ns_Qs2OOYPw9qumFUmuaMmQsYx5qkQe0E1xorJ9fyF49R0g_c_NHSoDwCSP1J7aeABX3RJkJWXugpNzfGdFcfOi9QMGtw_smJno4SM8TyM-PmRxuESrvLRgePTUE4Vg6OicfCWVY1wp6j37nEFfRj4RlcbXfcmW9LyaBf7yEdq10R3rz46xhVCVIH0BxHNjPb3Ug"}
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	3	ibR-t7q-yNYlb7-sdlw--x9WWdgfd-MteWLANsEIEJg	{"by":"VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA","expires":1799653178288,"inviteId":"01MBZ8KQXGR372RG11F1A1MQYD","invitePub":"MP4iHagpYaJ15JxIuRYZZ4T_51eKY3wE7IOiO0PTvfs","op":"invite.create","person":"bob","prev":"Aa0_Oyic0Q5AFccBBAZGVKbq-5JzoB199TzfVkUGVYM","seq":3,"sig":"JKoFvbanmM1BCLsrzvCwAvf8mcQXNhvrdVuEqtisloQEpbTsuAS5Qj_S7JXbcr6xmytI13zL2NlC2KPFnvw-BA","team":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","ts":1799566778288,"v":"messaging/1"}
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	4	u_0dFvYmRO5FFMhOaojAgHhDTtp8IWre9l1TUfNntAQ	{"by":"5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8","inviteId":"01MBZ8KQXGR372RG11F1A1MQYD","member":{"enc":"9tjmyWFwXhrr-qb3zP3kxm4QpphOxtZfbx-lOfInk18","label":"laptop","machine":"5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8","person":"bob","role":"member"},"op":"invite.redeem","prev":"ibR-t7q-yNYlb7-sdlw--x9WWdgfd-MteWLANsEIEJg","proof":"W-19pzyXWvmNvL5YnITQhY_CsknlE9lQAFWLSlSLe_Kq36ykN46gacObLoGjH8dvuh2hSHg6e-NU6duQWkczBg","seq":4,"sig":"zw0fh4ToA5cy64NWXQJUpemQ6I9j4Ap3tplKaRBUXq2YR5bgVFExsuZ-mnOigd9isgZIWfHrMatPBfPKJe6FAA","team":"ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q","ts":1799566778409,"v":"messaging/1","xwing":"GMkKPBBFZNUdgaC4A0rFyubNQ2SSARFjhQdBDguuQvGKbHwxS7YJSWnFi-x1HnnHoDJjPOcWanS8HamWlhSfw0x38OKlx4eRf3kt8EKBnDlmQhubPUQNgGi1zFQ4qTk9xaEU_8N9vAGelLR5_uobCMBEXpmxUFmzE5AveDk6n_YtXWpAS8auBTEKZUyNopgCbwPJhwxOgwosibCtVfiG2uHO3libeIgf8jOh0jl6uCG0EUyRsXEwsQuLA9uKN0MG5KY-jyVqOREubpJq88TLYaYJVMOTAVcSqah83ouYq6nM9fSUS5a2isAAT-FqEsVWCRRCDfKCU_sWeNBc2akvwECmFJYDyOmHvDMBCxghKrFf6Rsx4vidL3Kw74hAdACKDMpH8qusD4gCjzYZtjZ1HpNgn-ilkIUO4MY4MCB0S8nHN2RYd6gn15aiQndEVeCgx7VttcZM5jTC16x78ZiCtDFIDoKqzEPIrCQ8lSUZi4R_WaTDaIMXUVYVz4EA_kCKdcSEuCuITqITbZN1JenNComK_HinkvB_jDaS5iCROuhcYuxsacB4g2VwPIMbMbXM8feYJMwKHaWRJlBfxENSntqV9JPEFgqho3zCaOug2gJprGmtS1WotJxFKBVRoaJi8ekWwvBMHscuJxWGCBt5_NOJM9O4ydq7AcupPvc_-Uxc-nCgrHY5d0GNdAjA1yqU-iMZjkAu-KxKAGNHnbmAsJWgbZE3e7i7qQGXrICvL9E4YVQ7BsGNdsygXZGS36NQiFF709GW3padLVV-1gGabgmyvqN9WAB7REuUQyCyacJOxrUdYYerR2A2OeoZuTc3kOO0h1ugXvjNvwCZNMi3JTUNYRVRjmuW_ZZlnjUvIfCXrKIYAHdbI7VJ61Jw4iSl_vGrEgFDauPMHsBE5WbJrrs83KWFILNxWnt94UC9TSh5nloBLfpCyoeBbBeKBhsTIoFJzYUqGNYF7uK7YumWxAxgG3GXCYkXJQTEA1QpDOF-W-QzoCTPXyOKdKfNRDRU0eq1iuZagTykHKVYOMmb6rgSUmSpqlkFydQClPiGJ_EsKQxfdKYV4Ycb0Rwu-wcXpKDE2RIMO6A3GLYrskiuwSF0slVrxKSMEpiC-7e0dthOn8hC17wOY9PL_EPGRflF6bVvxPuqlOt2DsQTZPB1XBHGjOR6wUqu3bpfx9SvqnAC9LO_t8BEN_J-FdAsmTKkAKlzINwu6ZUimxFUByEvkclfmSEcYhtPzNmTGWVp2Mop77dmiCUHkGxl-dxDslBaQYQ8ohd4OMfEQiCxUnGfmYPEwlBfsvhK5ZlMhNYaZ3OXpcHJE3e3sMBAqxeGQUAU2EDB3UE6i2I7CYAWogGH2oit2hhL39WjaoqEyFmIUqpEglk01hPEYKpIzRhkl5tDJmmKfIi5GZtQ0lFotPoEYmVu5NYcQeNY7dUEsGsvqAbQrHykG-ZjiRWdi1eOf4wAo4tvRVq7yKiOUglWwqgN0_gtWgOkfvl6NlIpvTB4hDyVoZWqLIit7qSD6GY1KTNFYO0hzmqfn8QB6KkEE4x9FHZTPU732LgFwyU6QJb5CHYbY2BqK8XGLtE1TEdlJrjHcXzkUTazSQVA-we8SzgCMg"}
\.
COPY messaging_team.seen (realm, sender, id, digest, until) FROM stdin;
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KJV0R0C2KQMM5HNQQ8JG	\\xd5c852a15fa0680ae54b1149eebaea5222f730cc5819a49894fcdf02f655f435	1800171873088
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KJXM07239WH62HPYSENC	\\xdd8ca1f679d2d744ae09565e18866956d73cead92f0d08e734199a11aa2a162c	1800171873172
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KK2DE71YR53EVGKSF1TM	\\xb98ed9d435508334b7c46559036752c554ea1fdb69299e1f78b2e12e94ab4491	1800171873325
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KK2W89H3F5VKCC18EXBF	\\x2a0a8f094d5f5e6971855d03033ec0430d42886c218ccb47387573720d0cf771	1800171873340
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KK4HS9J0G4V7VF8WJQK4	\\x74cb13fd9f1ecdbf89aa8329d88886473876da5323a7ae60f620504f52b358e8	1800171873393
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KK4XKYGFGW0TY1DD5WH5	\\xd92f4f476d39b4f9cfab1026fe7818e51187b26deae0bda8ffd96864d96e9c89	1800171873405
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KK5TG5YDSKTH4CPRPAKN	\\x53eb9e2c434d41c4b28050ecd7d28613499373caa5df54774deebe4fce78d123	1800171873434
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KK6CERQJ6Q5QGV6VHPGJ	\\x30910447e3f473c6e7dda80700701fbf38478263607ca811e1746b3ea9bc7131	1800171873452
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KMTFKQWK4Z944AEVYQTG	\\x27c2c936f114fb60813228ad0feb4b3e578e72ff2cbbdff3ed57386030c29270	1800171875119
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KMVDJZBTEY4T9TSKRENR	\\xf9e9cf8410ec319f511cc2d16d5057eaddd3279717b65041908d58e563222d47	1800171875149
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KMYR703AAVPBXDDGDDS7	\\xe11711a776e39f3fdb6396899fbdb6651b78d8d18d8172fc53ec5e2e849b3eba	1800171875256
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KMZC6AKHZQMZ3EP8FQQ5	\\x5a27b2737c3db7b0406bfa5b8db16502fa3bb11a39fadb6669cebddc63a9e5ce	1800171875276
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KPZMKYN228T6GKW90764	\\xc379911c2a678215997ad015e6846171b24ce18342a92988e7dcd9479abd5ad9	1800171877332
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KQ08TFMTYZDMR9AX2K09	\\x06de8f288373cd60f131bd48d844bf757de19aa4db7e8a0d3e05be2e8f2f1cc9	1800171877352
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KQB2HHFC5HAET9KGH5F4	\\x29d5c1e27fa68c6c349138a81a91b435f358e20b6c6a3a236a492c765b3d2635	1800171877698
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KQBG9KBMDEKCB0H6DHBC	\\xc9d5f6cc40b690efcaebb350fe5fce8861e43fd2c473b3e4d127764be4bdb78f	1800171877712
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KR1PMH7H53SPNZA1HPK7	\\x27f2ec1e7092203cf8e0a0eec6f655391e9fcae04705239675f32993ca8dcfbf	1800171878422
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KR1PWSWF0PZAZ8AJEZ8Q	\\x55c77b0f5784c13eb4cd72dd1577e6bd0c2991deeb696748296507a7956a0e1c	1800171878422
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8	01MBZ8KR455AM60WSF2PE3T5JE	\\x3d58c06ceb2bc582b33698a40b247d3c429f47980bbf6c9ec6b2f47dc7c8382c	1800171878501
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8	01MBZ8KR4W8FD5AVF2H3APGJ20	\\x2a870c50a2f6d7beef6335b2d45720e53e48e9ccc4f68c3e2dc2af66ca8c8221	1800171878524
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KR7HECF1EVTW771VEH1J	\\xa7b5e176e3cc85374531161ecd78204c4c92d3a968bcb2cdf74af80e4e8f93fc	1800171878609
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KRKS1B4WH9VH3FK5KTNV	\\xffbee8d90030dd068fc20ffb4c425d19e781ed28f224eea1d8f961b8ae729972	1800171879001
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8	01MBZ8KRMFR44TAFRGAMSQ36VY	\\x50e5f56ce23b84b7d76d0a18c9758257982bea134eff7c7065ed9c272350384c	1800171879023
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KRP8Y76RPXE75ZBXE92C	\\x4a8bb2a26889860c086adda03b0d33005a02e3509dc9528abacaef28cc13d1ad	1800171879080
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KRP8QF4BDKPFB41T6NQ0	\\xc8568c546dfd67fb2a78e6fec3066ab84057f33e834e8417c354fc979f860e55	1800171879080
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KRQ89K8FVEX6KNDY52XV	\\x5708bdd282e092d776c0822cc56d737a63a8c091894e25b8b2c895a0eeab6621	1800171879112
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KRQVAT4AHC9TPP2PCNJV	\\x0980981a01a75e1f9be5013bd37ab7321e61299ebf7693cfd6e17a0eb9a1d83c	1800171879131
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	5N3AySPGP-bP-tVcX9fufDGzjSJP-RcIrvV9Dsapjz8	01MBZ8KT1GWANNQA86Q9HCD9A2	\\xe25ff2909cf3393e7325e7c07d11995fe26471f18588da21d295057e2a3ad7fd	1800171880464
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KT1WZX48T3TTNTANZMGH	\\x11a325bf071d95a4c2a396f47f88a166516e19327d79b32725b163262cbe15c5	1800171880476
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	BM7gf05i6LM5nxacbwdzRtFFXKmTKJVhRJConR1-lio	01MBZ8KTJ9B5MNCT372EFCGJPX	\\x55de157e8a4f78bef20445c5daaefb25fcb51d25d12c76cf0f9c3ad25a045ee9	1800171881001
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KW4106FSB9PCZCJ6KDNG	\\x1590b0966084be6897cd9bd99353e7e5482afd9c19c75dbc87724e454f76ed36	1800171882593
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	VQSlrmJYpV70o8xatIPitkMVyybZl-8QmFnyxa4hnIA	01MBZ8KW415GSK7QH3N7W6468A	\\xaea70b5b11a776185520b692c11a120cf8dea7a7527f5c0f9c12d770b045a820	1800171882593
\.
COPY messaging_team.teams (team, seq, hash, at) FROM stdin;
ca2txLRG_Sjv6uD-TKHGz4eeBZtKY-zTuDnSiiK4p2Q	4	u_0dFvYmRO5FFMhOaojAgHhDTtp8IWre9l1TUfNntAQ	1799566778416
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
