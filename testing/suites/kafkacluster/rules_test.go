//go:build unix

package kafkacluster

import (
	"bytes"
	"flag"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testutil/mutant"
)

var mutate = flag.Bool("mutate", false, "violate each of the Kafka runner's rules, and check that the rule's tests fail")

const root = "../../.."

// ruleMutation returns a mutation of a Kafka runner source file. The name starts with the number of the rule that it
// violates. The texts alternate between original and replacement.
func ruleMutation(name, file string, texts ...string) mutant.Mutation {
	b := mutant.Mutation{Name: name}
	for i := 0; i < len(texts); i += 2 {
		b.Changes = append(b.Changes, mutant.Change{File: "runners/kafka/" + file, Old: texts[i], New: texts[i+1]})
	}
	return b
}

// ruleMutations are mutations that violate the rules listed in the package documentation of runners/kafka.
var ruleMutations = []mutant.Mutation{
	ruleMutation("1: watermarks are written before the blocks", "transaction.go",
		"		putBlocks(p.Sent, p.SentElements)\n", "		for _, v := range t.plan.BroadcastRecords(nil, parts, false) {\n			for to := range t.KeyGroups {\n				put(blocks, to, nil, v)\n			}\n		}\n		putBlocks(p.Sent, p.SentElements)\n"),
	ruleMutation("2: offsets are committed without the consumer group generation", "membership.go", "	member, generation = s.groupClient.GroupMetadata()\n", "	if true {\n		return \"\", -1, nil\n	}\n"),
	ruleMutation("2: a transaction commits no offsets", "transaction.go", "if err := t.commitOffsets(ctx); err != nil {", "if err := ctx.Err(); err != nil {"),
	ruleMutation("3: offsets are committed before the changelog is flushed", "transaction.go",
		"if err := t.commitOffsets(ctx); err != nil {", "if err := ctx.Err(); err != nil {",
		"\tt.produceRecords(ctx)\n", "\tif err := t.commitOffsets(ctx); err != nil {\n\t\treturn err\n\t}\n\tt.produceRecords(ctx)\n"),
	{Name: "3: a new owner does not wait for open transactions", Changes: []mutant.Change{
		{File: "runners/kafka/read.go", Old: "a.admin.ListEndOffsets(", New: "a.admin.ListCommittedOffsets("},
		{File: "runners/kafka/positions.go", Old: "s.App, stable", New: "s.App, false"},
	}},
	ruleMutation("4: key groups are released during a transaction", "membership.go", "\t\ts.releaseKeyGroups(units, false)\n", "\t\tgo s.releaseKeyGroups(units, false)\n"),
	ruleMutation("5: an illegal generation ends the session", "transaction.go", "case isAnyError(err, kerr.IllegalGeneration, kerr.RebalanceInProgress):", "case false:"),
	ruleMutation("6: transactions of departed members are not aborted", "membership.go", "\t\tif !strings.HasPrefix(name, s.namePrefix()) {\n", "		if strings.HasPrefix(name, \"\") {\n"),
	ruleMutation("6: the producer is not fenced after a commit with an unknown outcome", "transaction.go", "\t\t_ = s.fenceMember(ctx, s.name)", "		_ = ctx"),
	ruleMutation("7: the first record of a snapshot is deleted", "transaction.go", "nil, x.firstRecord.Offset, x.Step", "nil, x.firstRecord.Offset+1, x.Step"),
	ruleMutation("7: a snapshot omits split positions", "internal/keygroup/cut.go", "\t\te.Set(name, g.changelog.lastLoggedValues[name])\n", "\t\tif name[0] != 'r' {\n\t\t\te.Set(name, g.changelog.lastLoggedValues[name])\n\t\t}\n"),
	ruleMutation("8: a worker continues after a failed transaction", "transaction.go", "\t\tt.cancel(err) // before another transaction can begin\n\t\tt.abortTransaction()\n", "\t\tt.abortTransaction()\n\t\treturn nil\n"),
	ruleMutation("9: a new owner does not commit prepared sink output", "internal/keygroup/spool.go", "	if list != nil {\n", "	if !g.ownershipConfirmed {\n		sp.saved.Prepared = nil\n	} else if list != nil {\n"),
	ruleMutation("9: a new owner removes uncommitted output before committing the sinks", "internal/keygroup/cut.go", "{g.commitSink, g.removeUncommittedOutput}", "{g.removeUncommittedOutput, g.commitSink}"),
	ruleMutation("9: uncommitted sink output is never removed", "internal/keygroup/cut.go", "{g.commitSink, g.removeUncommittedOutput}", "{g.commitSink}"),
	ruleMutation("10: the producer epoch is reused after a request gets no response", "producer.go", "if s.unansweredRequests.Any() {", "if false {"),
	ruleMutation("11: the number of the last transaction is not checked", "groupworker.go", "saved.Step < u.minPosition.transactionNumber", "false"),
	ruleMutation("11: any end offset is accepted", "read.go", "case s.end < least[p]:", "case false:"),
}

func TestRuleMutationsAreUpToDate(t *testing.T) {
	for _, b := range ruleMutations {
		if _, err := b.PatchedFiles(root); err != nil {
			t.Errorf("%s: %v", b.Name, err)
		}
	}
}

func TestTheTestsOfARuleFailWhenItIsBroken(t *testing.T) {
	if !*mutate {
		t.Skip("enable with: go test ./testing/suites/kafkacluster -run Broken -mutate")
	}
	module, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(filepath.Join(module, "runners/kafka"))
	tests, err := mutant.Compile(module, t.TempDir(), ruleMutations)
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup // run the mutants concurrently, because they mostly wait
	for _, b := range ruleMutations {
		all.Go(func() {
			rule, _, _ := strings.Cut(b.Name, ":")
			out, err := tests.Run(b.Name, "-test.run=^TestRule"+rule+"[A-Z]", "-test.timeout=5m")
			if _, failure, failed := bytes.Cut(out, []byte("--- FAIL")); failed {
				t.Logf("%s: detected by%s", b.Name, bytes.Join(bytes.SplitN(failure, []byte("\n"), 3)[:2], nil))
			} else {
				t.Errorf("%s: mutation not detected: %v\n%s", b.Name, err, out[max(0, len(out)-2000):])
			}
		})
	}
	all.Wait()
}
