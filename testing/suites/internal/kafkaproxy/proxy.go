// Package kafkaproxy is a Kafka proxy that lets a test delay, duplicate, reorder and rewrite requests. It listens on
// loopback, with one port for each broker, and rewrites broker addresses in responses so that clients keep using it.
//
// Invariant: it connects only to the given broker and the brokers that it advertises.
package kafkaproxy

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// A Proxy forwards requests until its test ends.
type Proxy struct {
	t           testing.TB
	ctx         context.Context
	seedBroker  string
	maxVersions *kversion.Versions
	handler     atomic.Pointer[func(*Call)]
	running     sync.WaitGroup

	mu    sync.Mutex
	ports map[string]int32 // by broker address
}

// Start starts a proxy for the given broker's cluster. If the last argument is not nil, the proxy imitates an older
// cluster: it advertises request versions only up to the given ones, and no cluster features.
func Start(t testing.TB, broker string, maxVersions *kversion.Versions) *Proxy {
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{t: t, ctx: ctx, maxVersions: maxVersions, ports: map[string]int32{}}
	t.Cleanup(func() { cancel(); p.running.Wait() })
	p.Handle(nil)
	p.seedBroker = fmt.Sprint("127.0.0.1:", p.portFor(broker))
	return p
}

// Brokers returns the bootstrap addresses for clients.
func (p *Proxy) Brokers() []string { return []string{p.seedBroker} }

// Handle passes each subsequent request to handler, which is called concurrently for different connections. If the
// handler returns without calling [Call.Forward], the client's connection is closed. A nil handler forwards everything.
func (p *Proxy) Handle(handler func(*Call)) {
	if handler == nil {
		handler = func(c *Call) { c.Forward() }
	}
	p.handler.Store(&handler)
}

// portFor returns the proxy port for a broker, and starts listening on first use.
func (p *Proxy) portFor(broker string) int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if port, ok := p.ports[broker]; ok {
		return port
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		p.t.Error(err)
		return 0
	}
	context.AfterFunc(p.ctx, func() { l.Close() })
	p.running.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			p.running.Go(func() { p.serve(client, broker) })
		}
	})
	p.ports[broker] = int32(l.Addr().(*net.TCPAddr).Port)
	return p.ports[broker]
}

// serve handles one request at a time, as a broker does on one connection.
func (p *Proxy) serve(client net.Conn, broker string) {
	defer client.Close()
	upstream, err := net.Dial("tcp", broker)
	if err != nil {
		return
	}
	defer upstream.Close()
	defer context.AfterFunc(p.ctx, func() { client.Close(); upstream.Close() })()
	for {
		frame, err := readFrame(client)
		if err != nil {
			return
		}
		c := &Call{Broker: broker, proxy: p, upstream: upstream, frame: frame}
		if c.Request, err = decodeRequest(frame); err != nil {
			p.t.Errorf("kafkaproxy: %v", err)
			return
		}
		if (*p.handler.Load())(c); c.Response == nil {
			return
		}
		if _, err := client.Write(c.encodeResponse()); err != nil {
			return
		}
	}
}

// A Call is one client request.
type Call struct {
	Broker  string
	Request kmsg.Request
	// Response is set by Forward, and is sent to the client when the handler returns. The handler may change it, or set
	// it to nil to close the connection instead.
	Response kmsg.Response

	proxy    *Proxy
	upstream net.Conn
	frame    []byte // the request with its length and header
}

// Key returns the type of the request.
func (c *Call) Key() kmsg.Key { return kmsg.Key(c.Request.Key()) }

// Forward sends the request to the broker and sets Response, which stays nil if the broker closes the connection.
func (c *Call) Forward() {
	frame, err := roundTrip(c.upstream, c.frame)
	if err != nil {
		return
	}
	resp, r := c.Request.ResponseKind(), kbin.Reader{Src: frame[8:]}
	if hasResponseTags(resp) {
		kmsg.SkipTags(&r)
	}
	if c.Key() == kmsg.ApiVersions && binary.BigEndian.Uint16(r.Src) != 0 { // an ApiVersions error response is encoded in version 0
		resp.SetVersion(0)
	}
	if err := resp.ReadFrom(r.Src); err != nil {
		c.proxy.t.Errorf("kafkaproxy: decoding the response to %s: %v", c.Key().Name(), err)
		return
	}
	c.proxy.rewriteBrokerAddresses(resp)
	c.Response = resp
}

// Replay sends a copy of the request on a new connection, and discards the response. It may be called at any time.
func (c *Call) Replay() {
	conn, err := new(net.Dialer).DialContext(c.proxy.ctx, "tcp", c.Broker)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(c.proxy.ctx, func() { conn.Close() })()
	_, _ = roundTrip(conn, c.frame) // a broker may close the connection on a stale request
}

func (p *Proxy) rewriteBrokerAddresses(resp kmsg.Response) {
	redirect := func(host *string, port *int32) {
		if *port > 0 {
			*host, *port = "127.0.0.1", p.portFor(net.JoinHostPort(*host, strconv.Itoa(int(*port))))
		}
	}
	switch r := resp.(type) {
	case *kmsg.MetadataResponse:
		for i := range r.Brokers {
			redirect(&r.Brokers[i].Host, &r.Brokers[i].Port)
		}
	case *kmsg.FindCoordinatorResponse:
		redirect(&r.Host, &r.Port)
		for i := range r.Coordinators {
			redirect(&r.Coordinators[i].Host, &r.Coordinators[i].Port)
		}
	case *kmsg.ProduceResponse:
		r.Brokers = nil
	case *kmsg.FetchResponse:
		r.Brokers = nil
	case *kmsg.ApiVersionsResponse:
		if p.maxVersions == nil {
			return
		}
		r.SupportedFeatures, r.FinalizedFeatures = nil, nil
		for i := range r.ApiKeys {
			if maxVersion, ok := p.maxVersions.LookupMaxKeyVersion(r.ApiKeys[i].ApiKey); ok {
				r.ApiKeys[i].MaxVersion = min(r.ApiKeys[i].MaxVersion, maxVersion)
			}
		}
	}
}

func hasResponseTags(resp kmsg.Response) bool {
	return resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16()
}

func (c *Call) encodeResponse() []byte {
	b := append(make([]byte, 4), c.frame[8:12]...) // the correlation ID
	if hasResponseTags(c.Response) {
		b = append(b, 0)
	}
	b = c.Response.AppendTo(b)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

func decodeRequest(frame []byte) (kmsg.Request, error) {
	r := kbin.Reader{Src: frame[4:]}
	key := r.Int16()
	req := kmsg.RequestForKey(key)
	if req == nil {
		return nil, fmt.Errorf("unknown request type %d", key)
	}
	req.SetVersion(r.Int16())
	r.Int32()          // correlation ID
	r.NullableString() // client ID
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	return req, req.ReadFrom(r.Src)
}

func roundTrip(conn net.Conn, frame []byte) ([]byte, error) {
	if _, err := conn.Write(frame); err != nil {
		return nil, err
	}
	return readFrame(conn)
}

func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}
