package outage

import "testing"

func TestAnAddressHasNoSecrets(t *testing.T) {
	for dsn, want := range map[string]string{
		"postgres://app:secret@db:5432/shop?sslmode=require": "db:5432",
		"postgres://app:se@cret@a:5432,b:5433/shop":          "a:5432,b:5433",
		"postgres:///shop?host=db&password=secret&port=5433": "host=db port=5433",
		"postgres://app:se/cret@db/shop":                     "",
		"host=db password='a host=secret' port=5433":         "host=db port=5433",
		`password=a\ host=secret host=db`:                    "host=db",
		"app:se(cr)/et@tcp(db:3306)/shop?parseTime=true":     "db:3306",
		"app:secret@unix(/run/mysqld.sock)/shop":             "/run/mysqld.sock",
		"Server=db;User Id=app;Password=secret":              "server=db",
		"file:shop.db?_pragma=key(secret)":                   "",
	} {
		if got := AddressOfDSN(dsn); got != want {
			t.Errorf("AddressOfDSN(%q) = %q, want %q", dsn, got, want)
		}
	}
	for url, want := range map[string]string{
		"https://app:secret@hooks.example/secret?token=a@b": "hooks.example",
		"secret@nats:4222":             "nats:4222",
		"nats://app:1234/5678@nats":    "",
		"nats://app:1234?5678@nats":    "",
		"nats://app:sec ret@nats:4222": "",
	} {
		if got := AddressOfURL(url); got != want {
			t.Errorf("AddressOfURL(%q) = %q, want %q", url, got, want)
		}
	}
}
