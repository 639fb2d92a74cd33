package declared

// What 15d1c06 offered in package testing/fnengine.

import (
	"context"
	"github.com/apache/beam/sdks/v2/go/pkg/beam/model/fnexecution_v1"
	"github.com/apache/beam/sdks/v2/go/pkg/beam/model/pipeline_v1"
	"github.com/millrace/millrace/testing/fnengine"
	"google.golang.org/grpc"
	rand "math/rand/v2"
	"net"
)

var _ string = fnengine.Address
var _ = map[bool]int{false: 0, fnengine.Address == "engine": 1} // its value
var _ fnengine.Attempt
var _ func(*fnengine.Attempt) = (*fnengine.Attempt).Start
var _ func(_ *fnengine.Attempt, port string, elements []byte) error = (*fnengine.Attempt).Send
var _ func(_ *fnengine.Attempt, transform string, family string, timers []byte) error = (*fnengine.Attempt).Fire
var _ func(*fnengine.Attempt) error = (*fnengine.Attempt).End
var _ func(*fnengine.Attempt) (*fnexecution_v1.ProcessBundleResponse, error) = (*fnengine.Attempt).Result
var _ func(*fnengine.Attempt) = (*fnengine.Attempt).Commit
var _ func(_ *fnengine.Attempt, sink string) []byte = (*fnengine.Attempt).Output
var _ func(_ *fnengine.Attempt, transform string, family string) []byte = (*fnengine.Attempt).Timers
var _ func(_ *fnengine.Attempt, port string, fraction float64, elements int64) (*fnexecution_v1.ProcessBundleSplitResponse, error) = (*fnengine.Attempt).Split
var _ func(*fnengine.Attempt) (*fnexecution_v1.ProcessBundleProgressResponse, error) = (*fnengine.Attempt).Progress
var _ func(*fnengine.Attempt) error = (*fnengine.Attempt).Finalize
var _ = func(x fnengine.Attempt) fnengine.Attempt {
	var f0 string = x.ID
	return fnengine.Attempt{ID: f0}
}
var _ fnengine.Bag
var _ = func(a, b fnengine.Bag) bool { return a == b }
var _ = func(x fnengine.Bag) fnengine.Bag {
	var f0 string = x.Transform
	var f1 string = x.Cell
	var f2 string = x.Key
	return fnengine.Bag{Transform: f0, Cell: f1, Key: f2}
}
var _ func(b []byte) (out []fnengine.KV) = fnengine.Decode
var _ func(b []byte) (out []fnengine.Timer) = fnengine.DecodeTimers
var _ func(elements ...fnengine.KV) (b []byte) = fnengine.Encode
var _ func(timers ...fnengine.Timer) (b []byte) = fnengine.EncodeTimers
var _ fnengine.Engine
var _ func(_ *fnengine.Engine, ctx context.Context, _ string) (net.Conn, error) = (*fnengine.Engine).Dial
var _ func(*fnengine.Engine) (address string, err error) = (*fnengine.Engine).Listen
var _ func(_ *fnengine.Engine, ctx context.Context, _ *fnexecution_v1.GetProvisionInfoRequest) (*fnexecution_v1.GetProvisionInfoResponse, error) = (*fnengine.Engine).GetProvisionInfo
var _ func(*fnengine.Engine) = (*fnengine.Engine).Close
var _ func(_ *fnengine.Engine, d *fnexecution_v1.ProcessBundleDescriptor) = (*fnengine.Engine).Describe
var _ func(_ *fnengine.Engine, _ context.Context, r *fnexecution_v1.GetProcessBundleDescriptorRequest) (*fnexecution_v1.ProcessBundleDescriptor, error) = (*fnengine.Engine).GetProcessBundleDescriptor
var _ func(*fnengine.Engine) []string = (*fnengine.Engine).Violations
var _ func(_ *fnengine.Engine, n int) []*fnexecution_v1.LogEntry = (*fnengine.Engine).Logs
var _ func(_ *fnengine.Engine, s fnexecution_v1.BeamFnLogging_LoggingServer) error = (*fnengine.Engine).Logging
var _ func(_ *fnengine.Engine, s fnexecution_v1.BeamFnWorkerStatus_WorkerStatusServer) error = (*fnengine.Engine).WorkerStatus
var _ func(_ *fnengine.Engine, worker string) string = (*fnengine.Engine).Status
var _ func(_ *fnengine.Engine, f func()) = (*fnengine.Engine).Locked
var _ func(_ *fnengine.Engine, b fnengine.Bag) []byte = (*fnengine.Engine).Bag
var _ func(_ *fnengine.Engine, id string) *fnengine.Worker = (*fnengine.Engine).Worker
var _ func(_ *fnengine.Engine, s fnexecution_v1.BeamFnControl_ControlServer) error = (*fnengine.Engine).Control
var _ func(_ *fnengine.Engine, s fnexecution_v1.BeamFnData_DataServer) error = (*fnengine.Engine).Data
var _ = func(x *fnengine.Engine) fnengine.Engine {
	var f0 fnexecution_v1.UnimplementedBeamFnControlServer = x.UnimplementedBeamFnControlServer
	var f1 fnexecution_v1.UnimplementedBeamFnDataServer = x.UnimplementedBeamFnDataServer
	var f2 fnexecution_v1.UnimplementedBeamFnLoggingServer = x.UnimplementedBeamFnLoggingServer
	var f3 fnexecution_v1.UnimplementedBeamFnWorkerStatusServer = x.UnimplementedBeamFnWorkerStatusServer
	var f4 fnexecution_v1.UnimplementedProvisionServiceServer = x.UnimplementedProvisionServiceServer
	var f5 *fnengine.State = x.State
	var f6 *fnexecution_v1.ProvisionInfo = x.Job
	return fnengine.Engine{UnimplementedBeamFnControlServer: f0, UnimplementedBeamFnDataServer: f1, UnimplementedBeamFnLoggingServer: f2, UnimplementedBeamFnWorkerStatusServer: f3, UnimplementedProvisionServiceServer: f4, State: f5, Job: f6}
}
var _ string = fnengine.In
var _ = map[bool]int{false: 0, fnengine.In == "in": 1} // its value
var _ fnengine.Job
var _ func(*fnengine.Job) int64 = (*fnengine.Job).Now
var _ func(*fnengine.Job) (err error) = (*fnengine.Job).Run
var _ func(*fnengine.Job) string = (*fnengine.Job).String
var _ = func(x *fnengine.Job) fnengine.Job {
	var f0 *fnengine.Engine = x.Engine
	var f1 *pipeline_v1.Pipeline = x.Pipeline
	var f2 *rand.Rand = x.Luck
	var f3 int = x.Workers
	var f4 func(id string) = x.Start
	var f5 bool = x.Flink
	var f6 int = x.Calm
	var f7 int = x.Restarts
	var f8 func() bool = x.Until
	var f9 int = x.Tried
	var f10 int = x.Failed
	return fnengine.Job{Engine: f0, Pipeline: f1, Luck: f2, Workers: f3, Start: f4, Flink: f5, Calm: f6, Restarts: f7, Until: f8, Tried: f9, Failed: f10}
}
var _ fnengine.KV
var _ = func(a, b fnengine.KV) bool { return a == b }
var _ = func(x fnengine.KV) fnengine.KV {
	var f0 int64 = x.Time
	var f1 string = x.Key
	var f2 string = x.Value
	return fnengine.KV{Time: f0, Key: f1, Value: f2}
}
var _ func(options ...grpc.ServerOption) *fnengine.Engine = fnengine.New
var _ string = fnengine.Out
var _ = map[bool]int{false: 0, fnengine.Out == "out": 1} // its value
var _ fnengine.Stage
var _ func(fnengine.Stage) *fnexecution_v1.ProcessBundleDescriptor = fnengine.Stage.Descriptor
var _ = func(x fnengine.Stage) fnengine.Stage {
	var f0 string = x.ID
	var f1 string = x.Transform
	var f2 []string = x.Bags
	var f3 []string = x.Timers
	return fnengine.Stage{ID: f0, Transform: f1, Bags: f2, Timers: f3}
}
var _ fnengine.State
var _ = func(x fnengine.State) fnengine.State {
	var f0 int = x.Page
	var f1 func(*fnexecution_v1.StateRequest) error = x.Fail
	return fnengine.State{Page: f0, Fail: f1}
}
var _ fnengine.Timer
var _ = func(a, b fnengine.Timer) bool { return a == b }
var _ = func(x fnengine.Timer) fnengine.Timer {
	var f0 string = x.Key
	var f1 string = x.Tag
	var f2 bool = x.Clear
	var f3 int64 = x.Fire
	var f4 int64 = x.Hold
	return fnengine.Timer{Key: f0, Tag: f1, Clear: f2, Fire: f3, Hold: f4}
}
var _ fnengine.Worker
var _ func(_ *fnengine.Worker, stage string, token []byte) *fnengine.Attempt = (*fnengine.Worker).Begin
var _ func(_ *fnengine.Worker, stage string, token []byte) *fnengine.Attempt = (*fnengine.Worker).Attempt
var _ func(*fnengine.Worker) = (*fnengine.Worker).Kill
var _ func(*fnengine.Worker) = (*fnengine.Worker).Wait
var _ func(_ *fnengine.Worker, r *fnexecution_v1.InstructionRequest) (*fnexecution_v1.InstructionResponse, error) = (*fnengine.Worker).Ask
var _ func(_ *fnengine.Worker, m *fnexecution_v1.Elements) error = (*fnengine.Worker).Send
var _ func(*fnengine.Worker) string = (*fnengine.Worker).String
