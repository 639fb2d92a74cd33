package main

import (
	"strconv"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
)

// This file has the queries on append-only streams.

func deduplicate(b *benchmark) {
	id := func(e pair) string { return strconv.FormatUint(mix(uint64(e.Key)), 16) }
	collect(b, transforms.Deduplicate(read(b, generateDelivery), id, 24*time.Hour), hashPair)
}

// generateDelivery repeats an earlier message in one case of ten.
func generateDelivery(i int64, e *pair) model.Timestamp {
	*e = model.KVOf(i, i)
	if a := mix(uint64(i)); a%10 == 0 {
		e.Key = int64(a >> 8 % uint64(i+1))
	}
	return epoch + model.Timestamp(i*10)
}

const (
	views = `CREATE VIEW auction AS SELECT id, s1 AS item FROM events WHERE kind = 1;
		CREATE VIEW bid AS SELECT id AS auction, ref AS bidder, price, time AS ms, t FROM events WHERE kind = 2;`
	hotItems = `SELECT auction AS a, bids AS b, 0 AS c, '' AS d FROM (
		SELECT *, row_number() OVER (PARTITION BY window_start ORDER BY bids DESC, auction) AS place FROM (
			SELECT auction, count(*) AS bids, window_start FROM HOP(bid, t, INTERVAL '2' SECOND, INTERVAL '10' SECOND)
			GROUP BY auction, window_start)) WHERE place <= 1`
	lastBids = `SELECT auction AS a, bidder AS b, price AS c, '' AS d FROM (
		SELECT *, row_number() OVER (PARTITION BY bidder, auction ORDER BY ms DESC, price DESC) AS place FROM bid) WHERE place <= 1`
	bidsWithItems = `SELECT auction AS a, bidder AS b, price AS c, item AS d FROM bid JOIN auction ON auction = id WHERE id % 5 = 0`
)

type event struct {
	nexmark.Event
	T model.Timestamp
}

func generateEvent(i int64, e *event) model.Timestamp {
	nexmark.At(i, &e.Event)
	e.T = epoch + model.Timestamp(e.Time*1000)
	return e.T
}

type answer struct {
	A, B, C int64
	D       string
}

func hashAnswer(r answer) uint64 {
	return mix(hashRow(r.A, uint64(r.B)) + uint64(r.C) + uint64(len(r.D)))
}

func nexmarkQuery(sql string) func(*benchmark) {
	return func(b *benchmark) {
		events := streamsql.From("events", read(b, generateEvent), streamsql.EventTime("t"))
		collect(b, streamsql.Query[answer](&b.pipeline, "q", views+sql, events, streamsql.AllowUnboundedState()), hashAnswer)
	}
}
