-- The server needs wal_level = logical.
CREATE TABLE orders (id bigint PRIMARY KEY, category text NOT NULL, cents bigint NOT NULL, refunded bigint NOT NULL DEFAULT 0, placed_at timestamptz NOT NULL DEFAULT now());
CREATE TABLE revenue (category text, bucket timestamptz, cents bigint NOT NULL, PRIMARY KEY (category, bucket));
