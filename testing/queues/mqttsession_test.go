package queues

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/runners/restart"
)

// mqttAlias is another address of mqttBroker.
var mqttAlias = mqttio.Broker{URL: strings.Replace(mqttBroker.URL, "127.0.0.1", "localhost", 1)}

// connectBriefly connects with the job's client ID, and disconnects. A clean session deletes the job's session.
func connectBriefly(t *testing.T, cleanSession bool) {
	c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker(mqttBroker.URL).SetClientID("job").SetCleanSession(cleanSession))
	connecting := c.Connect()
	connecting.Wait()
	must(t, connecting.Error())
	c.Disconnect(1000)
}

func TestMQTTRestartSubscribesOnlyToNewFilters(t *testing.T) {
	log, dir := filepath.Join(t.TempDir(), "broker.log"), t.TempDir()
	startMosquitto(t, "allow_anonymous true\nmax_queued_messages 1000\nlog_type subscribe\nlog_dest file "+log)
	subscriptions := func(filter string) int {
		text, _ := os.ReadFile(log)
		return strings.Count(string(text), "job 1 "+filter)
	}
	must(t, write(t.Context(), mqttio.Sink(mqttio.SinkOptions[string]{Broker: mqttBroker, Topic: func(e string) string { return "s/" + e }, Retain: true}), events(0, 1100)))
	broker := mqttBroker
	start := func(filters ...string) func() {
		return startCopying(t, mqttio.Source(mqttio.Options{Broker: broker, ClientID: "job", Topics: filters}), dir)
	}
	probe := func(topic, body string) {
		eventually(t, "a message on "+topic, func() bool {
			must(t, write(t.Context(), mqttSink(topic, false), []string{body}))
			return slices.Contains(committed(t, dir), body)
		})
	}
	stop := start("s/#")
	probe("s/live", "first")
	stop()
	for round, filters := range [][]string{{"s/#"}, {"s/#"}, {"s/#"}, {"s/#", "t/#"}} {
		broker = []mqttio.Broker{mqttBroker, mqttAlias, mqttAlias, mqttBroker}[round]
		stop = start(filters...)
		must(t, write(t.Context(), mqttSink("s/live", false), events(10*round, 10)))
		probe(filters[len(filters)-1][:2]+"live", fmt.Sprint("probe", round))
		stop()
	}
	if s, u := subscriptions("s/#"), subscriptions("t/#"); s != 1 || u != 1 {
		t.Errorf("subscribed %d and %d times, want once to each filter", s, u)
	}
	sameElements(t, slices.DeleteFunc(committed(t, dir), func(s string) bool { return s[0] != 'e' }), events(0, 40))
}

func TestMQTTSubscribesAgainInALostOrEmptySession(t *testing.T) {
	startMosquitto(t, "allow_anonymous true")
	dir := t.TempDir()
	for _, session := range []string{"new", "lost", "empty"} {
		if session == "empty" {
			thorough.SkipUnlessFull(t, "waits for a minute")
		}
		for _, clean := range map[string][]bool{"lost": {true}, "empty": {true, false}}[session] {
			connectBriefly(t, clean)
		}
		stop := startCopying(t, mqttSource(), dir)
		eventually(t, "a message in the "+session+" session", func() bool {
			time.Sleep(100 * time.Millisecond)
			must(t, write(t.Context(), mqttSink("s/a", false), []string{session}))
			return slices.Contains(committed(t, dir), session)
		})
		stop()
	}
}

func TestMQTTSubscribesToAFilterThatAnotherBrokerLacks(t *testing.T) {
	for name, test := range map[string]struct {
		clientID string
		retained int
		deferred bool
	}{
		"new client ID": {"new", 200, false},
		"few retained":  {"job", 50, false},
		"many retained": {"job", 200, true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.deferred {
				thorough.SkipUnlessFull(t, "waits for a minute")
			}
			startMosquitto(t, "allow_anonymous true")
			retaining := mqttio.Sink(mqttio.SinkOptions[string]{Broker: mqttBroker, Topic: func(e string) string { return "t/" + e }, Retain: true})
			must(t, write(t.Context(), retaining, events(0, test.retained)))
			dir := t.TempDir()
			opts := mqttio.Options{Broker: mqttBroker, ClientID: "job", Topics: []string{"s/#", "t/#"}}
			run := func(body string) {
				defer startCopying(t, mqttio.Source(opts), dir)()
				eventually(t, "the message "+body, func() bool {
					time.Sleep(100 * time.Millisecond)
					must(t, write(t.Context(), mqttSink("s/a", false), []string{"other"}))
					must(t, write(t.Context(), mqttSink("t/a", false), []string{body}))
					return slices.Contains(committed(t, dir), body)
				})
			}
			run("first")

			// At the new address, the session has only one of the filters. Unsubscribing from the other would keep its
			// queued messages, which another broker does not have.
			connectBriefly(t, true)
			subscribe(t, "job", "s/#", func(mqtt.Client, mqtt.Message) {}).Disconnect(1000)
			opts.Broker = mqttAlias
			opts.ClientID = test.clientID
			start := time.Now()
			run("second")
			if waited := time.Since(start) >= time.Minute; waited != test.deferred {
				t.Errorf("the subscription took %v", time.Since(start))
			}
		})
	}
}

func TestMQTTSharedClientIDFailsAJob(t *testing.T) {
	thorough.SkipUnlessFull(t, "waits for a minute")
	startMosquitto(t, "allow_anonymous true")
	failed := make(chan error, 2)
	for range 2 {
		dir := t.TempDir()
		opts := jobOptions(dir)
		opts.Restart, opts.Logger = restart.None{}, slog.New(slog.DiscardHandler)
		job, err := millrace.Start(t.Context(), copying(mqttSource(), dir), opts)
		must(t, err)
		t.Cleanup(func() { <-job.Done() })
		go func() { _, err := job.Wait(); failed <- err }()
	}
	select {
	case err := <-failed:
		if !strings.Contains(fmt.Sprint(err), "its own ClientID") {
			t.Error(err)
		}
	case <-time.After(100 * time.Second):
		t.Error("both jobs are still running")
	}
}

func TestMQTTSinkRejectsTopicsBeforeTheCheckpoint(t *testing.T) {
	for topic, want := range map[string]string{"a\nb": "invalid topic", "a\u0085": "invalid topic", "a\uffff": "invalid topic", "a b/é": "<nil>"} {
		s := mqttio.Sink(mqttio.SinkOptions[string]{Broker: mqttBroker, Topic: func(string) string { return topic }, Codec: message.Text()})
		if err := writeWithoutCommit(t, s, "x"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", topic, err, want)
		}
	}
}
