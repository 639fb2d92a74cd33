package cli

import (
	"flag"
	"testing"
)

func TestOnlyFalseLetsSinksCommitBeforeTheUpload(t *testing.T) {
	for arg, isBefore := range map[string]bool{"-quarantine-dir=d": false, "-commit-after-upload": false, "-commit-after-upload=false": true} {
		o := NewOptions()
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		o.addOptionFlags(fs)
		if err := fs.Parse([]string{arg}); err != nil || *o.CommitBeforeUpload != isBefore {
			t.Errorf("%s: CommitBeforeUpload is %t, and the error is %v", arg, *o.CommitBeforeUpload, err)
		}
	}
}
