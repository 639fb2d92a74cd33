package rehearse

import (
	"net"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

func TestClusterRunnersStartNoJobInARehearsal(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer server.Close()
	protocol.Dir = t.TempDir()
	defer func() { protocol.Dir = "" }()
	var p model.Pipeline
	transforms.ForEach(transforms.Create(&p, "line"), func(string) { t.Error("the job ran") })
	portable := distributed.Runner{Endpoint: server.Addr().String()}
	_, submitted := portable.Run(t.Context(), &p)
	_, joined := kafka.Runner{App: "app", Brokers: []string{server.Addr().String()}}.Run(t.Context(), &p)
	for _, err := range []error{submitted, joined, portable.Work(t.Context(), &p)} {
		if err == nil || !strings.Contains(err.Error(), protocol.Refusal) {
			t.Errorf("got %v", err)
		}
	}
}
