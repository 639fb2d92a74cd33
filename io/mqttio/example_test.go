package mqttio_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type Reading struct {
	ID, Sensor string
	Celsius    float64
}

func alertOnHeat(p *model.Pipeline, broker mqttio.Broker) {
	sensors := mqttio.Source(mqttio.Options{
		Broker: broker, ClientID: "alerts", Topics: []string{"sensors/#"},
		ID: func(m message.Message) string {
			var r struct{ ID string }
			_ = json.Unmarshal(m.Data, &r) // message.Read reports invalid messages
			return r.ID
		},
	})
	readings := message.Read(p, sensors, message.Options[Reading]{})
	hot := transforms.Filter(readings, func(r Reading) bool { return r.Celsius > 80 })
	transforms.Write(hot, mqttio.Sink(mqttio.SinkOptions[Reading]{
		Broker: broker,
		Topic:  func(r Reading) string { return "alerts/" + r.Sensor },
	}))
}

// The job publishes each reading above 80 degrees to the topic of its sensor, and skips a redelivery.
func Example() {
	broker := startFakeBroker("sensors/plant",
		`{"ID": "1", "Sensor": "boiler", "Celsius": 85}`,
		`{"ID": "1", "Sensor": "boiler", "Celsius": 85}`,
		`{"ID": "2", "Sensor": "pump", "Celsius": 40}`,
		`{"ID": "3", "Sensor": "pump", "Celsius": 92}`,
	)
	defer broker.Close()
	dir, err := os.MkdirTemp("", "state")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	var p model.Pipeline
	alertOnHeat(&p, mqttio.Broker{URL: broker.URL()})
	job := direct.Runner{
		Parallelism: 1,
		Checkpoints: direct.Checkpoints{Dir: dir, Every: 50 * time.Millisecond},
		Logger:      slog.New(slog.DiscardHandler),
	}.Start(context.Background(), &p)

	for range 2 {
		select {
		case m := <-broker.published:
			fmt.Println(m.TopicName, string(m.Payload))
		case <-job.Done():
			_, err := job.Wait()
			fmt.Println(err)
			return
		}
	}
	job.Stop()
	<-job.Done()
	// Output:
	// alerts/boiler {"ID":"1","Sensor":"boiler","Celsius":85}
	// alerts/pump {"ID":"3","Sensor":"pump","Celsius":92}
}
