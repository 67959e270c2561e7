-- The tables of docs/guides/database.md, for SQLite and PostgreSQL.

CREATE TABLE turns (
  user_id TEXT,       -- as your login has it, such as user:42
  chat_id TEXT,       -- as the browser has it, such as trip
  id TEXT,            -- the message ID of the answer
  user_message TEXT,  -- as JSON
  answer TEXT,        -- as JSON
  PRIMARY KEY (user_id, chat_id, id)
);

CREATE TABLE charges (
  user_id TEXT,
  id TEXT PRIMARY KEY,  -- the random ID of one call of the model
  tokens INTEGER
);
