package millrace

import (
	"flag"
	"io"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/cli"
)

func TestDeprecatedFlagsAndFieldsStillApply(t *testing.T) {
	for name, tc := range map[string]struct {
		o    Options
		args []string
	}{
		"current fields":    {o: Options{CheckpointStorage: "u", CommitAfterUpload: true, QuarantineAfter: 2, QuarantineDir: "d"}, args: []string{"-transaction-every=1s"}},
		"deprecated fields": {o: Options{CheckpointShip: "u", CommitShipped: true, SetAside: 2, SetAsideDir: "d"}, args: []string{"-transaction-every=1s"}},
		"deprecated flags": {o: Options{CheckpointStorage: "default", QuarantineAfter: 9},
			args: []string{"-checkpoint-ship=u", "-commit-shipped", "-set-aside=2", "-set-aside-dir=d", "-step-every=1s"}},
	} {
		b := &tc.o
		p := cli.Program{Options: b.commonOptions(), Backend: b.backend()}
		fs, yielding := p.DefineFlags()
		yielding.VisitAll(func(f *flag.Flag) { fs.Var(f.Value, f.Name, f.Usage) })
		fs.SetOutput(io.Discard)
		err := fs.Parse(tc.args)
		if o := b.commonOptions(); err != nil || *o.CheckpointStorage != "u" || !*o.CommitAfterUpload || *o.QuarantineAfter != 2 || *o.QuarantineDir != "d" || b.Kafka.TransactionEvery != time.Second {
			t.Errorf("%s: got %+v, %v", name, *b, err)
		}
	}
}
