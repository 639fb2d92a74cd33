package fnapi_test

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	pipepb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/testutil/fnengine"
)

// addressesDialedByWorker starts a worker pool and calls it from the manager address, as a task manager that advertises
// loopback addresses for all its services. It returns the addresses that the worker dials.
func addressesDialedByWorker(t *testing.T, pool, manager string) []string {
	t.Helper()
	listener, err := net.Listen("tcp", pool+":0")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	looked := map[string]bool{}
	engine := fnengine.New()
	defer engine.Close()
	engine.Job = &fnpb.ProvisionInfo{}
	ctx, stop := context.WithCancel(t.Context())
	p := fnapi.NewPool(ctx, fnapi.Options{Handler: handler{"talk": func(b *fnapi.Bundle) error {
		b.Logger("t").Warn("something")
		return copyBundleInput(b)
	}}, Dial: func(ctx context.Context, at string) (net.Conn, error) {
		mu.Lock()
		looked[at] = true
		mu.Unlock()
		return engine.Dial(ctx, at)
	}})
	defer p.Wait()
	defer stop()
	server := grpc.NewServer()
	p.Register(server)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(manager)}}
	conn, err := grpc.NewClient("passthrough:///"+listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, at string) (net.Conn, error) { return from.DialContext(ctx, "tcp", at) }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	at := func(url string) *pipepb.ApiServiceDescriptor { return &pipepb.ApiServiceDescriptor{Url: url} }
	_, err = fnpb.NewBeamFnExternalWorkerPoolClient(conn).StartWorker(t.Context(), &fnpb.StartWorkerRequest{
		WorkerId: "1-1", ControlEndpoint: at("localhost:1"), LoggingEndpoint: at("localhost:2"), ProvisionEndpoint: at("127.0.0.1:3")})
	if err != nil {
		t.Fatal(err)
	}
	worker := engine.Worker("1-1")
	engine.Describe(fnengine.Stage{ID: "talk", Transform: "t"}.Descriptor())
	a := worker.Begin("talk", nil)
	if err := a.End(); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Result(); err != nil {
		t.Error(err)
	}
	engine.Logs(1)
	mu.Lock()
	defer mu.Unlock()
	delete(looked, fnengine.Address) // ignore the data endpoint, which comes from the stage's descriptor
	return slices.Sorted(maps.Keys(looked))
}

// Flink task managers advertise themselves as localhost, even when the worker is on another machine.
func TestWorkersConnectToTheCallingTaskManager(t *testing.T) {
	if l, err := net.Listen("tcp", "127.0.0.2:0"); err != nil {
		t.Skip("this machine has no second loopback address")
	} else if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name, pool, manager string
		want                []string
	}{
		{"on another machine", "127.0.0.1", "127.0.0.2", []string{"127.0.0.2:1", "127.0.0.2:2", "127.0.0.2:3"}},
		{"on this machine", "127.0.0.2", "127.0.0.2", []string{"127.0.0.1:3", "localhost:1", "localhost:2"}},
		{"at localhost", "127.0.0.2", "127.0.0.1", []string{"127.0.0.1:3", "localhost:1", "localhost:2"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, addressesDialedByWorker(t, tt.pool, tt.manager)); diff != "" {
				t.Error(diff)
			}
		})
	}
}
