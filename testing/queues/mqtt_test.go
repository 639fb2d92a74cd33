package queues

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sinktest"
)

const mqttAddress = "127.0.0.1:25621"

var mqttBroker = mqttio.Broker{URL: "tcp://" + mqttAddress}

func mqttSource() source.Source[message.Message] {
	return mqttio.Source(mqttio.Options{Broker: mqttBroker, ClientID: "job", Topics: []string{"s/#"}, ID: func(m message.Message) string { return string(m.Data) }})
}

// startMosquitto returns a function that makes the broker save its queues, and then kills and restarts it. Mosquitto
// acknowledges messages before it saves them, so a kill without a save loses messages inside the broker.
func startMosquitto(t testing.TB, settings string) (restart func()) {
	program, dir := executable(t, "MILLRACE_MOSQUITTO", "/usr/sbin/mosquitto"), t.TempDir()
	me, err := user.Current()
	must(t, err)
	config, db := filepath.Join(dir, "mosquitto.conf"), filepath.Join(dir, "mosquitto.db")
	must(t, os.WriteFile(config, fmt.Appendf(nil, "user %s\npersistence true\npersistence_location %s/\nmax_queued_messages 0\nset_tcp_nodelay true\n"+
		"listener 25621 127.0.0.1\n%s\n", me.Username, dir, settings), 0o666))
	server := startProcess(t, mqttAddress, func() *exec.Cmd { return exec.Command(program, "-c", config) })
	return func() {
		must(t, os.RemoveAll(db))
		must(t, server.cmd.Process.Signal(syscall.SIGUSR1))
		eventually(t, "the broker to save", func() bool { _, err := os.Stat(db); return err == nil })
		server.restart()
	}
}

// subscribe creates a persistent session, and passes its messages to receive.
func subscribe(t testing.TB, id, topic string, receive mqtt.MessageHandler) mqtt.Client {
	c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker(mqttBroker.URL).SetClientID(id).SetCleanSession(false))
	for _, step := range []func() mqtt.Token{c.Connect, func() mqtt.Token { return c.Subscribe(topic, 1, receive) }} {
		token := step()
		token.Wait()
		must(t, token.Error())
	}
	return c
}

func mqttSink(topic string, retain bool) sink.Sink[string] {
	return mqttio.Sink(mqttio.SinkOptions[string]{Broker: mqttBroker, Topic: func(string) string { return topic }, Retain: retain, Codec: message.Text()})
}

func TestMQTTKilled(t *testing.T) {
	restart := startMosquitto(t, "allow_anonymous true")
	subscribe(t, "job", "s/#", nil).Disconnect(1000)
	killTest{
		source: "mqtt", batch: 500, restartServer: restart, drained: func() bool { return true }, // delivery is in order
		publish: func(bodies []string) error { return write(t.Context(), mqttSink("s/a", false), bodies) },
	}.run(t)
}

func TestMQTTReadsMessagesQueuedDuringDowntimeAndIgnoresRetainedCopies(t *testing.T) {
	startMosquitto(t, "allow_anonymous true")
	subscribe(t, "job", "s/#", nil).Disconnect(1000)
	dir := t.TempDir()
	for round := range 3 {
		must(t, write(t.Context(), mqttSink("s/a", true), events(3000*round, 3000)))
		stop := startCopying(t, mqttio.Source(mqttio.Options{Broker: mqttBroker, ClientID: "job", Topics: []string{"s/#"}}), dir)
		eventually(t, "the queued messages", func() bool { return len(committed(t, dir)) >= 3000*(round+1) })
		stop()
	}
	sameElements(t, committed(t, dir), events(0, 9000))
}

func TestMQTTErrorsNameTheCauseWithoutSecrets(t *testing.T) {
	for settings, want := range map[string]string{"allow_anonymous false": "not Authorized", "allow_anonymous true\nmax_qos 0": "did not grant QoS 1"} {
		t.Run(want, func(t *testing.T) {
			startMosquitto(t, settings)
			got := failure(t, mqttio.Source(mqttio.Options{Broker: mqttio.Broker{URL: "tcp://user:hunter2@" + mqttAddress}, ClientID: "job", Topics: []string{"s"}}))
			if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
				t.Error(got)
			}
		})
	}
}

func TestMQTTSinkContract(t *testing.T) {
	startMosquitto(t, "allow_anonymous true")
	var mu sync.Mutex
	received, markers := map[string][]string{}, make(chan bool)
	c := subscribe(t, "observer", "#", func(_ mqtt.Client, m mqtt.Message) {
		if m.Topic() == "marker" {
			markers <- true
			return
		}
		mu.Lock()
		defer mu.Unlock()
		received[m.Topic()] = append(received[m.Topic()], string(m.Payload()))
	})
	defer c.Disconnect(1000)
	places := 0
	sinktest.Check(t, events(0, 30), func(testing.TB) sinktest.Place[string] {
		places++
		topic := fmt.Sprint("place/", places)
		return sinktest.Place[string]{
			Sink: func() sink.Sink[string] { return mqttSink(topic, false) },
			Read: func() ([]string, error) {
				c.Publish("marker", 1, false, "") // arrives after all earlier messages
				<-markers
				mu.Lock()
				defer mu.Unlock()
				return slices.Clone(received[topic]), nil
			},
		}
	}, sinktest.Places(10))
}

func TestMQTTReadsLargeMessagesThroughASharedSubscription(t *testing.T) {
	startMosquitto(t, "allow_anonymous true")
	const filter = "$share/group/s/#"
	subscribe(t, "job", filter, nil).Disconnect(1000)
	dir, want := t.TempDir(), []string{strings.Repeat("x", 11_000), strings.Repeat("y", 2<<20), "last"}
	defer startCopying(t, mqttio.Source(mqttio.Options{Broker: mqttBroker, ClientID: "job", Topics: []string{filter}}), dir)()
	must(t, write(t.Context(), mqttSink("s/a", false), want))
	eventually(t, "the messages", func() bool { return slices.Contains(committed(t, dir), "last") })
	sameElements(t, committed(t, dir), want)
}
