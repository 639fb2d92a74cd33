package declared

// What 15d1c06 offered in package runners/distributed.

import (
	"context"
	"crypto/tls"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"google.golang.org/grpc"
	"log/slog"
	"time"
)

var _ distributed.Launch
var _ func(_ *distributed.Launch, ctx context.Context, why error) error = (*distributed.Launch).Refuse
var _ = func(x distributed.Launch) distributed.Launch {
	var f0 []string = x.Arguments
	return distributed.Launch{Arguments: f0}
}
var _ func(ctx context.Context, args []string, s distributed.Security) (*distributed.Launch, error) = distributed.Launched
var _ distributed.Runner
var _ func(_ distributed.Runner, p *model.Pipeline) ([]runners.Guarantee, error) = distributed.Runner.Guarantees
var _ func(_ distributed.Runner, p *model.Pipeline) (string, error) = distributed.Runner.Explain
var _ func(_ distributed.Runner, name string, value any) distributed.Runner = distributed.Runner.WithOption
var _ func(_ distributed.Runner, ctx context.Context, p *model.Pipeline) (runners.Report, error) = distributed.Runner.Run
var _ func(_ distributed.Runner, ctx context.Context, p *model.Pipeline) (runners.Job, error) = distributed.Runner.Start
var _ func(_ distributed.Runner, ctx context.Context, p *model.Pipeline) error = distributed.Runner.Work
var _ = func(x distributed.Runner) distributed.Runner {
	var f0 string = x.Endpoint
	var f1 string = x.Name
	var f2 int = x.KeyGroups
	var f3 map[string]any = x.Options
	var f4 time.Duration = x.CheckpointEvery
	var f5 string = x.Savepoint
	var f6 bool = x.AllowDropped
	var f7 string = x.Flink
	var f8 string = x.Listen
	var f9 string = x.Workers
	var f10 string = x.WorkerBinary
	var f11 []string = x.Arguments
	var f12 *distributed.Launch = x.Launch
	var f13 distributed.Security = x.Security
	var f14 *slog.Logger = x.Logger
	return distributed.Runner{Endpoint: f0, Name: f1, KeyGroups: f2, Options: f3, CheckpointEvery: f4, Savepoint: f5, AllowDropped: f6, Flink: f7, Listen: f8, Workers: f9, WorkerBinary: f10, Arguments: f11, Launch: f12, Security: f13, Logger: f14}
}
var _ distributed.Security
var _ func(distributed.Security) error = distributed.Security.Check
var _ = distributed.Security.Dial // its type has no name for users
var _ func(distributed.Security) ([]grpc.ServerOption, error) = distributed.Security.ServerOptions
var _ = func(x distributed.Security) distributed.Security {
	var f0 *tls.Config = x.TLS
	var f1 string = x.Token
	return distributed.Security{TLS: f0, Token: f1}
}
