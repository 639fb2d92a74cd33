CREATE TABLE prices (item int, cents int) WITH (connector = 'database', driver = 'sqlite', url = env('DB'), lookup = 'by_key');
CREATE TABLE sales (n int) WITH (connector = 'database', driver = 'sqlite', url = env('DB'), key = 'n', poll_column = 'n', poll_delay = '0');
CREATE TABLE priced (n int, cents int) WITH (connector = 'database', driver = 'sqlite', url = env('DB'));
INSERT INTO priced SELECT n, coalesce(cents, -1) FROM sales LEFT JOIN prices FOR SYSTEM_TIME AS OF now() ON item = n;
