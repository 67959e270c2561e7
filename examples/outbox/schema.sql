CREATE TABLE accounts (
  id      text PRIMARY KEY,
  version integer NOT NULL,
  balance bigint NOT NULL
);

CREATE TABLE outbox (
  position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  id       uuid NOT NULL DEFAULT gen_random_uuid(),
  stream   text NOT NULL,
  event    jsonb NOT NULL
);

CREATE TABLE totals (
  projection text,
  account    text,
  version    integer NOT NULL,
  deposits   integer NOT NULL,
  total      bigint NOT NULL,
  PRIMARY KEY (projection, account)
);

CREATE TABLE applied (
  projection text,
  account    text,
  version    integer,
  amount     bigint NOT NULL,
  UNIQUE (projection, account, version, amount),
  CONSTRAINT one_deposit_per_version PRIMARY KEY (projection, account, version),
  FOREIGN KEY (projection, account) REFERENCES totals ON DELETE CASCADE
);

CREATE TABLE ledger (
  account text,
  version integer,
  amount  bigint NOT NULL,
  UNIQUE (account, version, amount),
  CONSTRAINT one_row_per_version PRIMARY KEY (account, version)
);
