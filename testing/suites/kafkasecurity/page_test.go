package kafkasecurity

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/manual"
)

func TestThePageOnAuthenticationRuns(t *testing.T) {
	if secureAddress == "" {
		t.Skip("needs a secure broker; run .ci/soak security")
	}
	f := newFixture(t, workerPermissions)
	sasl, err := os.ReadFile(f.file(runnerUser))
	f.check(err)
	const passwordLine = 2
	t.Setenv("PASSWORD", strings.Split(string(sasl), "\n")[passwordLine])

	clone := manual.NewClone(t)
	clone.Write("origins.sql", manual.Read(t, "runners/kafka-runner.md").Block("sql", 0))
	clone.Run(`cp "$1" ca.pem`, authorityFile)

	// The tests share a broker, so their names are unique. This broker also requires a client certificate.
	console := manual.Read(t, "runners/kafka-services.md").Block("console", 0)
	console = manual.Replace(t, console, `\norigins\n`, `\n`+f.name(runnerUser)+`\n`)
	console = manual.Replace(t, console, "-app origins", "-app "+f.name("app"))
	console = manual.Replace(t, console, "kafka:9094", secureAddress+" -tls-cert "+f.file("cert.pem"))
	clone.Check(console)
}
