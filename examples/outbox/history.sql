CREATE TABLE outbox_history (LIKE outbox, sent_at timestamptz NOT NULL DEFAULT now());

CREATE FUNCTION keep_sent() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO outbox_history SELECT OLD.*;
  RETURN NULL;
END $$;

CREATE TRIGGER keep_sent AFTER DELETE ON outbox FOR EACH ROW EXECUTE FUNCTION keep_sent();
