// Package fnengine is a fake portable runner that implements the runner side of Beam's Fn API, for testing worker
// code.
//
// It runs in the test's process over in-memory connections, and produces behavior that Flink and Prism exhibit only
// rarely. It runs bundles in any order on several workers, splits them, fails them, and retries them after discarding
// their results. It issues or withholds cache tokens, paginates state responses and sends malformed data. The test
// controls all of these choices, so a run can be reproduced from its random seed.
//
// To test single bundles, describe a [Stage] and drive each [Attempt] manually. A [Job] runs a whole pipeline, with
// timers and watermarks.
//
// The package is based only on the protocol specification and shares no code with the worker, so the two
// implementations check each other. [Engine.Violations] lists worker behavior that a real runner would reject.
package fnengine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	fnpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/test/bufconn"
)

// Address is the service address used in the engine's descriptors.
const Address = "engine"

// An Engine is the fake runner's gRPC server. It serves workers until it is closed.
type Engine struct {
	fnpb.UnimplementedBeamFnControlServer
	fnpb.UnimplementedBeamFnDataServer
	fnpb.UnimplementedBeamFnLoggingServer
	fnpb.UnimplementedBeamFnWorkerStatusServer
	fnpb.UnimplementedProvisionServiceServer

	listener *bufconn.Listener
	server   *grpc.Server

	// State holds the user state of committed bundles.
	State *State
	// Job is the provision info returned to runner-launched workers.
	Job *fnpb.ProvisionInfo

	mu             sync.Mutex
	changed        *sync.Cond
	workers        map[string]*Worker
	seenWorkers    map[string]bool // all workers that have ever connected
	descriptors    map[string]*fnpb.ProcessBundleDescriptor
	attempts       map[string]*Attempt
	idCounter      int
	logs           []*fnpb.LogEntry
	violations     []string
	statusRequests map[string]chan<- chan string
	closed         bool
}

// New starts an engine with the given gRPC server options.
func New(options ...grpc.ServerOption) *Engine {
	e := &Engine{
		listener: bufconn.Listen(1 << 20),
		server:   grpc.NewServer(append([]grpc.ServerOption{grpc.MaxRecvMsgSize(64 << 20)}, options...)...),
		State:    newState(),
		workers:  map[string]*Worker{}, seenWorkers: map[string]bool{}, descriptors: map[string]*fnpb.ProcessBundleDescriptor{},
		attempts: map[string]*Attempt{}, statusRequests: map[string]chan<- chan string{},
	}
	e.changed = sync.NewCond(&e.mu)
	fnpb.RegisterBeamFnControlServer(e.server, e)
	fnpb.RegisterBeamFnDataServer(e.server, e)
	fnpb.RegisterBeamFnStateServer(e.server, stateService{e: e})
	fnpb.RegisterBeamFnLoggingServer(e.server, e)
	fnpb.RegisterBeamFnWorkerStatusServer(e.server, e)
	fnpb.RegisterProvisionServiceServer(e.server, e)
	go func() { _ = e.server.Serve(e.listener) }()
	return e
}

// Dial connects to the engine.
func (e *Engine) Dial(ctx context.Context, _ string) (net.Conn, error) {
	return e.listener.DialContext(ctx)
}

// Listen additionally accepts workers on a localhost TCP port, and returns its address.
func (e *Engine) Listen() (address string, err error) {
	l, err := net.Listen("tcp", "localhost:0")
	if err != nil {
		return "", err
	}
	go func() { _ = e.server.Serve(l) }()
	return l.Addr().String(), nil
}

// GetProvisionInfo implements the provision service.
func (e *Engine) GetProvisionInfo(ctx context.Context, _ *fnpb.GetProvisionInfoRequest) (*fnpb.GetProvisionInfoResponse, error) {
	if workerID(ctx) == "" {
		return nil, errors.New("the request has no worker ID")
	}
	return &fnpb.GetProvisionInfoResponse{Info: e.Job}, nil
}

// Close stops the server and disconnects all workers.
func (e *Engine) Close() {
	e.mu.Lock()
	e.closed = true
	e.changed.Broadcast()
	e.mu.Unlock()
	e.server.Stop()
}

// Describe registers a stage under its descriptor's ID.
func (e *Engine) Describe(d *fnpb.ProcessBundleDescriptor) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.descriptors[d.GetId()] = d
}

// GetProcessBundleDescriptor implements the control service.
func (e *Engine) GetProcessBundleDescriptor(_ context.Context, r *fnpb.GetProcessBundleDescriptorRequest) (*fnpb.ProcessBundleDescriptor, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	d := e.descriptors[r.GetProcessBundleDescriptorId()]
	if d == nil {
		return nil, fmt.Errorf("unknown stage %q", r.GetProcessBundleDescriptorId())
	}
	return d, nil
}

// Violations returns the workers' protocol violations, in order.
func (e *Engine) Violations() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return append([]string(nil), e.violations...)
}

// recordViolation records a protocol violation. The caller must hold e.mu.
func (e *Engine) recordViolation(format string, args ...any) {
	e.violations = append(e.violations, fmt.Sprintf(format, args...))
}

// Logs waits for at least n log entries and returns all entries.
func (e *Engine) Logs(n int) []*fnpb.LogEntry {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.logs) < n && !e.closed {
		e.changed.Wait()
	}
	return append([]*fnpb.LogEntry(nil), e.logs...)
}

// Logging implements the logging service.
func (e *Engine) Logging(s fnpb.BeamFnLogging_LoggingServer) error {
	for {
		list, err := s.Recv()
		if err != nil {
			return nil
		}
		e.mu.Lock()
		e.logs = append(e.logs, list.GetLogEntries()...)
		e.changed.Broadcast()
		e.mu.Unlock()
	}
}

// WorkerStatus implements the status service.
func (e *Engine) WorkerStatus(s fnpb.BeamFnWorkerStatus_WorkerStatusServer) error {
	requests := make(chan chan string)
	e.mu.Lock()
	e.statusRequests[workerID(s.Context())] = requests
	e.changed.Broadcast()
	e.mu.Unlock()
	for {
		select {
		case <-s.Context().Done():
			return nil
		case reply := <-requests:
			if err := s.Send(&fnpb.WorkerStatusRequest{Id: "status"}); err != nil {
				return err
			}
			r, err := s.Recv()
			if err != nil {
				return err
			}
			reply <- r.GetStatusInfo()
		}
	}
}

// Status requests a worker's status and waits for the response.
func (e *Engine) Status(worker string) string {
	e.mu.Lock()
	for e.statusRequests[worker] == nil && !e.closed {
		e.changed.Wait()
	}
	requests := e.statusRequests[worker]
	e.mu.Unlock()
	reply := make(chan string, 1)
	requests <- reply
	return <-reply
}

// workerID returns the ID of the calling worker.
func workerID(ctx context.Context) string {
	md, _ := metadata.FromIncomingContext(ctx)
	for _, id := range md.Get("worker_id") {
		return id
	}
	return ""
}

// Locked calls f with the engine's lock held, so f may modify variables that the engine's hooks read.
func (e *Engine) Locked(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
}
