package command

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// If sumProgramEnv is set, the test executable is the program of runSumProgram. That program is killed when it logs the
// text in killAtEnv.
const sumProgramEnv, killAtEnv = "MILLRACE_TEST_SUM_PROGRAM", "MILLRACE_TEST_KILL_AT"

// runSumProgram sums a table of amounts by the first letter of their keys.
func runSumProgram() int {
	type amount = model.KV[string, int]
	fs := flag.NewFlagSet("sum", flag.ContinueOnError)
	least := fs.Int("least", 0, "")
	revision := fs.String("revision", "", "")
	return millrace.Program{Flags: fs, Build: func(p *model.Pipeline) error {
		cluster := kafkaio.Cluster{Brokers: []string{os.Getenv(sumProgramEnv)}}
		records := transforms.Read(p, kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: []string{"in"}}), model.Name("in"))
		amounts := transforms.Table(transforms.Map(records, func(r kafkaio.Record) amount {
			n, _ := strconv.Atoi(string(r.Value))
			return model.KVOf(string(r.Key), n)
		}), model.Name("amounts"))
		large := transforms.Filter(amounts, func(a amount) bool { return a.Value >= *least })
		opts := []model.Option{model.Name("sum")}
		if *revision != "" {
			opts = append(opts, model.Revision(*revision))
		}
		sums := transforms.CombinePerKey(transforms.Map(large, func(a amount) amount { return model.KVOf(a.Key[:1], a.Value) }), transforms.Sum, opts...)
		kafkaio.Write(transforms.Map(sums, func(a amount) kafkaio.Record {
			return kafkaio.Record{Key: []byte(a.Key), Value: []byte(strconv.Itoa(a.Value))}
		}), kafkaio.WriteOptions{Cluster: cluster, Topic: "out", Upserts: true}, model.Name("out"))
		return nil
	}}.Run(os.Args[1:], os.Stdout, fatalLog(os.Getenv(killAtEnv)))
}

// A fatalLog writes to standard error, and kills the process after a line that contains its text.
type fatalLog string

func (text fatalLog) Write(line []byte) (int, error) {
	n, err := os.Stderr.Write(line)
	if text != "" && bytes.Contains(line, []byte(text)) {
		self, _ := os.FindProcess(os.Getpid())
		_ = self.Kill()
		select {}
	}
	return n, err
}

func TestUpgradeContinuesAfterEachKill(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits for the session timeouts of killed processes")
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in", "out"), kfake.GroupMinSessionTimeout(time.Millisecond))
	defer cluster.Close()
	broker := cluster.ListenAddrs()[0]
	t.Setenv(sumProgramEnv, broker)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics("out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	app, revision := "sums", ""
	worker := func(least string) []string {
		return []string{os.Args[0], "-least", least, "-revision=" + revision, "-runner=kafka", "-brokers", broker, "-app", app, "-key-groups", "2", "-session-timeout", "2s"}
	}
	sums := map[string]string{}
	process := func(least string, input, want map[string]string) {
		t.Helper()
		for key, value := range input {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		running := exec.CommandContext(t.Context(), os.Args[0], worker(least)[1:]...)
		if err := running.Start(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for !maps.Equal(sums, want) {
			if ctx.Err() != nil {
				t.Fatalf("the sums are %v, want %v", sums, want)
			}
			for r := range client.PollFetches(ctx).RecordsAll() {
				sums[string(r.Key)] = string(r.Value)
			}
			maps.DeleteFunc(sums, func(_, sum string) bool { return sum == "" })
		}
		if err := errors.Join(running.Process.Signal(os.Interrupt), running.Wait()); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(code int, want string, args ...string) {
		t.Helper()
		if got := runMillrace(t, code, args...); !strings.Contains(got, want) {
			t.Fatalf("the output of %v lacks %q:\n%s", args, want, got)
		}
	}

	process("0", map[string]string{"a1": "100", "a2": "200", "b1": "50"}, map[string]string{"a": "300", "b": "50"})
	expect(exitOK, "keep", slices.Concat([]string{"plan", "diff"}, worker("0"), []string{"-log-level", "debug"})...)
	expect(exitFailed, "millrace upgrade -dir", append([]string{"plan", "diff"}, worker("150")...)...)

	upgrade := []string{"upgrade", "-dir", t.TempDir()}
	expect(exitUsage, "the command line of a new worker", slices.Concat(upgrade, worker("0"))...)

	// A mistake in the new program does not lock the application.
	expect(exitFailed, "this run has changed nothing", slices.Concat(upgrade, worker("0"), []string{"--"}, worker("15O"))...)
	process("0", map[string]string{"b1": "60"}, map[string]string{"a": "300", "b": "60"})

	upgrade = slices.Concat(upgrade, worker("0"), []string{"--"}, worker("150"))
	killAt := []string{
		"assigned key groups", "2 of 6", "3 of 6", "4 of 6", "the upgrade is complete", "5 of 6", "6 of 6",
		"writing the application's initial state", "was restored from a checkpoint",
	}
	if thorough.Quick() {
		killAt = []string{"4 of 6", "the upgrade is complete"}
	}
	for _, line := range killAt {
		if line == "the upgrade is complete" { // the application is saved, and not yet replaced
			expect(exitFailed, "is being upgraded", append([]string{"plan", "diff"}, worker("0")...)...)
		}
		t.Setenv(killAtEnv, line)
		expect(exitFailed, "run the same command again", upgrade...)
	}
	t.Setenv(killAtEnv, "")
	expect(exitOK, "the application is upgraded", upgrade...)

	// The directory of a finished upgrade must not make another upgrade appear complete.
	expect(exitFailed, "rebuilt for another program", slices.Concat(upgrade[:3], worker("150"), []string{"--"}, worker("500"))...)
	process("150", map[string]string{"a1": "110", "a2": "210"}, map[string]string{"a": "210"})

	// The advised new directory works, also after mistakes in both command lines.
	again := []string{"upgrade", "-dir", t.TempDir()}
	expect(exitFailed, "check its flags", slices.Concat(again, worker("150"), []string{"-lest", "--"}, worker("100"))...)
	again = slices.Concat(again, worker("150"), []string{"--"}, worker("100"))
	expect(exitFailed, "pass the command line of a worker", slices.Concat(again, []string{"-explain"})...)
	expect(exitOK, "the application is upgraded", again...)
	process("100", map[string]string{"b1": "100"}, map[string]string{"a": "320", "b": "100"})

	// The remedies for a consumer that cannot be checked are a new revision, and a new application.
	former := worker("100")
	revision = "2"
	expect(exitOK, "its revision has changed", slices.Concat([]string{"upgrade", "-dir", t.TempDir()}, former, []string{"--"}, worker("100"))...)
	process("100", map[string]string{"b2": "101"}, map[string]string{"a": "320", "b": "201"})
	app = "reprocessed"
	admin := kadm.NewClient(client)
	ends, err := admin.ListEndOffsets(t.Context(), "out")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := admin.DeleteRecords(t.Context(), ends.Offsets()); err != nil { // a new application needs an empty topic
		t.Fatal(err)
	}
	process("0", map[string]string{"c1": "1"}, map[string]string{"a": "320", "b": "201", "c": "1"})
}
