package distributed_test

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

// The job service runs any program that is submitted, so other machines must not reach it.
func TestTheTestClusterListensOnlyOnLoopback(t *testing.T) {
	dir := os.Getenv("MILLRACE_TEST_FLINK_DIR")
	if dir == "" || os.Getenv("MILLRACE_TEST_FLINK_HOST") != "" {
		t.Skip("enable with the variables that this prints: go run ./testing/services/flink up; .ci/soak flink does it")
	}
	checkListensOnlyOnLoopback(t, distributed.Runner{Endpoint: endpoint(t), KeyGroups: 3}, dir)
}

// checkListensOnlyOnLoopback checks the sockets of the processes whose PID files are in dir.
func checkListensOnlyOnLoopback(t *testing.T, r distributed.Runner, dir string) {
	if _, err := exec.LookPath("ss"); err != nil {
		t.Skip("enable by installing the ss command")
	}

	// Some servers exist only while a job runs.
	var sockets list[string]
	var p model.Pipeline
	transforms.ForEach(transforms.Create(&p, 1), func(int) {
		out, err := exec.Command("ss", "--no-header", "--listening", "--tcp", "--numeric", "--processes").Output()
		if err != nil {
			t.Error(err)
		}
		for line := range strings.Lines(string(out)) {
			sockets.add(line)
		}
	})
	if _, err := r.Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}

	embedded, _ := filepath.Glob(dir + "/pid")
	components, _ := filepath.Glob(dir + "/*/pid")
	checked := 0
	for _, file := range append(embedded, components...) {
		pid, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range sockets.all {
			if !strings.Contains(line, "pid="+string(pid)+",") {
				continue
			}
			checked++
			local := strings.Fields(line)[3]
			if address, err := netip.ParseAddrPort(local); err != nil || !address.Addr().IsLoopback() {
				t.Errorf("%s listens at %s", filepath.Dir(file), local)
			}
		}
	}
	t.Logf("%d sockets", checked)
	if checked == 0 {
		t.Errorf("no socket belongs to a process of %s:\n%s", dir, sockets.all)
	}
}
