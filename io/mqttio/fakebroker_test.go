package mqttio_test

import (
	"log"
	"net"

	"github.com/eclipse/paho.mqtt.golang/packets"
)

// A fakeBroker sends fixed messages to each subscriber, and records the messages that clients publish. The tests with a
// real broker are in testing/queues.
type fakeBroker struct {
	net.Listener
	topic     string
	payloads  []string
	published chan *packets.PublishPacket
}

func startFakeBroker(topic string, payloads ...string) *fakeBroker {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	b := &fakeBroker{listener, topic, payloads, make(chan *packets.PublishPacket, 100)}
	go func() {
		for {
			conn, err := b.Accept()
			if err != nil {
				return
			}
			go b.serve(conn)
		}
	}()
	return b
}

func (b *fakeBroker) URL() string { return "tcp://" + b.Addr().String() }

func (b *fakeBroker) serve(conn net.Conn) {
	defer conn.Close()
	for {
		request, err := packets.ReadPacket(conn)
		if err != nil {
			return
		}
		for _, reply := range b.handle(request) {
			if err := reply.Write(conn); err != nil {
				return
			}
		}
	}
}

func (b *fakeBroker) handle(request packets.ControlPacket) (replies []packets.ControlPacket) {
	switch request := request.(type) {
	case *packets.ConnectPacket:
		replies = append(replies, packets.NewControlPacket(packets.Connack))
	case *packets.PingreqPacket:
		replies = append(replies, packets.NewControlPacket(packets.Pingresp))
	case *packets.PublishPacket:
		b.published <- request
		ack := packets.NewControlPacket(packets.Puback).(*packets.PubackPacket)
		ack.MessageID = request.MessageID
		replies = append(replies, ack)
	case *packets.SubscribePacket:
		ack := packets.NewControlPacket(packets.Suback).(*packets.SubackPacket)
		ack.MessageID = request.MessageID
		ack.ReturnCodes = request.Qoss
		replies = append(replies, ack)
		for i, payload := range b.payloads {
			m := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
			m.Qos = 1
			m.MessageID = uint16(i + 1)
			m.TopicName = b.topic
			m.Payload = []byte(payload)
			replies = append(replies, m)
		}
	}
	return replies
}
