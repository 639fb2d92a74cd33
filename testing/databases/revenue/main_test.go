package main

import (
	"context"
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	_ "modernc.org/sqlite"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
)

func TestOrdersOfATopicBecomeRows(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "orders", "orders-dead"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, value := range []string{
		`{"Customer":"ann","Cents":300,"At":"2024-02-29T12:01:00Z"}`,
		`{"Customer":"ann","Cents":50,"At":"2024-02-29T12:59:00Z"}`,
		`{"Customer":"bob","Cents":7,"At":"2024-02-29T13:00:00Z"}`,
		`{"Customer":`,
	} {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec(`CREATE TABLE revenue (hour TEXT, customer TEXT, cents INT, PRIMARY KEY (hour, customer))`); err != nil {
		t.Fatal(err)
	}

	var p model.Pipeline
	cluster := kafkaio.Cluster{Brokers: fake.ListenAddrs()}
	build(&p, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"orders"}, ToEnd: true}, db)
	if err := direct.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	var got string
	if err := db.QueryRow(`SELECT group_concat(substr(hour, 12, 2) || ' ' || customer || ' ' || cents, ', ' ORDER BY hour) FROM revenue`).Scan(&got); err != nil || got != "12 ann 350, 13 bob 7" {
		t.Errorf("the table has %q, %v", got, err)
	}
	var dead model.Pipeline
	records, err := direct.Collect(context.Background(), kafkaio.Read(&dead, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"orders-dead"}, ToEnd: true}))
	if err != nil || len(records) != 1 || !strings.Contains(string(records[0].Headers[0].Value), "unexpected end") {
		t.Errorf("the dead letters are %v, %v", records, err)
	}
}
