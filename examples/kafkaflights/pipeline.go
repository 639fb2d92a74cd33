package main

import (
	"context"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/kafkaio/payload"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A Flight is the value of a record in the first topic. The record's timestamp is the
// scheduled departure.
type Flight struct {
	Airport string `json:"airport"`
	Delay   int    `json:"delay"` // minutes
}

// A Delay is the value of a record in the second one.
type Delay struct {
	Month   string  `json:"month"`
	Airport string  `json:"airport"`
	Minutes float64 `json:"minutes"` // mean
}

var (
	flights = payload.JSON[Flight]()
	delays  = payload.JSON[Delay]()
)

// newYork is the time there in winter. Flights seldom leave in the hour after midnight.
var newYork = time.FixedZone("EST", -5*60*60)

// Topics are the names of the two topics.
type Topics struct{ Flights, Delays string }

// Build makes the pipeline from one topic to the other.
func Build(p *model.Pipeline, cluster kafkaio.Cluster, topics Topics) {
	in := kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{topics.Flights}})
	// Flights come in the order of their real departure. No flight left a day too late.
	timed := source.WithWatermarks(in, source.BoundedOutOfOrderness(24*time.Hour))
	left := transforms.TryMap(transforms.Read(p, timed), flights.Value)
	byAirport := transforms.Map(left, func(f Flight) model.KV[string, int] { return model.KVOf(f.Airport, f.Delay) })
	months := transforms.Window(byAirport, model.WindowingStrategy{Windows: windowing.Months{Zone: newYork}})
	means := transforms.CombinePerKey(months, transforms.Mean)
	rows := transforms.MapElement(means, func(e model.Element[model.KV[string, float64]]) Delay {
		return Delay{e.Window.Start.Time().In(newYork).Format("2006-01"), e.Value.Key, e.Value.Value}
	})
	kafkaio.Write(transforms.TryMap(rows, encode), kafkaio.WriteOptions{Cluster: cluster, Topic: topics.Delays})
}

func encode(_ context.Context, d Delay) (kafkaio.Record, error) {
	value, err := delays.Encode(d)
	return kafkaio.Record{Key: []byte(d.Airport), Value: value}, err
}

// Results reads what is in the second topic now.
func Results(p *model.Pipeline, cluster kafkaio.Cluster, topics Topics) model.PCollection[Delay] {
	records := kafkaio.Read(p, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{topics.Delays}, ToEnd: true})
	return transforms.TryMap(records, delays.Value)
}
