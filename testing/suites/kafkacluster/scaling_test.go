//go:build unix

package kafkacluster

import (
	"flag"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

var scaling = flag.Bool("scaling", false, "run the test of the documented scaling rule")

const (
	limitedProgram = "limited"
	// workerCapacity is the number of elements per second that one worker of limitedProgram processes.
	workerCapacity = 200
)

// runLimitedProgram copies a topic through a slow stage after a shuffle. The stage sleeps, so that added workers add
// capacity on any machine.
func runLimitedProgram(args []string) int {
	var mu sync.Mutex
	return millrace.Program{Flags: flag.NewFlagSet(limitedProgram, flag.ContinueOnError), Build: func(p *model.Pipeline) error {
		cluster := kafkaio.Cluster{Brokers: brokers()}
		records := kafkaio.Read(p, kafkaio.ReadOptions{Cluster: cluster, Topics: []string{ordersTopic}, Start: kafkaio.Earliest()})
		values := transforms.Reshuffle(transforms.Map(records, func(r kafkaio.Record) string { return string(r.Value) }))
		kafkaio.Write(transforms.Map(values, func(v string) kafkaio.Record {
			mu.Lock()
			defer mu.Unlock()
			time.Sleep(time.Second / workerCapacity)
			return kafkaio.Record{Value: []byte(v)}
		}), kafkaio.WriteOptions{Cluster: cluster, Topic: "copies"})
		return nil
	}}.Run(args, os.Stdout, os.Stderr)
}

const scalingQuery = `sum(millrace_backlog{job="orders"}) and count(millrace_backlog{job="orders"}) >= max(millrace_app_key_groups{job="orders"})`

// scrapeBacklog evaluates scalingQuery. The bool is false if the query has no result, because a key group is not
// reported.
func scrapeBacklog(t *testing.T, workers []*process) (backlog float64, ok bool) {
	t.Helper()
	series, keyGroups := 0, math.MaxInt
	for _, p := range workers {
		p.mustRun(t)
		server := regexp.MustCompile(`http://127\.0\.0\.1:\d+/`).FindString(p.output(t))
		if server == "" {
			continue
		}
		resp, err := http.Get(server + "metrics")
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		if resp.Body.Close(); err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?m)^millrace_(backlog|app_key_groups)\{.*\} (.*)`).FindAllStringSubmatch(string(text), -1) {
			if value, _ := strconv.ParseFloat(m[2], 64); m[1] == "backlog" {
				backlog, series = backlog+value, series+1
			} else {
				keyGroups = int(value)
			}
		}
	}
	return backlog, series >= keyGroups
}

// An autoscaler applies the algorithm of Kubernetes' Horizontal Pod Autoscaler for an average value, once a second.
type autoscaler struct {
	threshold                      float64
	least, most                    int
	upWindowTicks, downWindowTicks int
	recommendations                []int
}

func (a *autoscaler) replicas(current int, backlog float64) int {
	wanted := current
	if math.Abs(backlog/a.threshold/float64(current)-1) > 0.1 {
		wanted = int(math.Ceil(backlog / a.threshold))
	}
	a.recommendations = append(a.recommendations, wanted)
	last := func(n int) []int { return a.recommendations[max(0, len(a.recommendations)-n):] }
	stable := min(max(current, slices.Min(last(a.upWindowTicks))), slices.Max(last(a.downWindowTicks)))
	return min(max(stable, a.least), a.most)
}

// The test takes the rule from the manifest. It shortens the windows by a factor of 30, and sets the threshold to five
// seconds of a worker's input.
func TestDocumentedScalingRuleFollowsTheLoad(t *testing.T) {
	if !*scaling {
		t.Skip("takes two minutes; run .ci/soak scaling")
	}
	m, folder := readManifest(t), t.TempDir()
	number := func(pattern string) int { n, _ := strconv.Atoi(m.find(pattern)); return n }
	scaler := autoscaler{
		threshold: 5 * workerCapacity, least: number(`minReplicaCount: (\d+)`), most: number(`maxReplicaCount: (\d+)`),
		upWindowTicks: number(`scaleUp: {stabilizationWindowSeconds: (\d+)`) / 30, downWindowTicks: number(`scaleDown: {stabilizationWindowSeconds: (\d+)`) / 30,
	}
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, ordersTopic, "copies"))
	t.Cleanup(cluster.Close)
	t.Setenv("MILLRACE_KAFKA", cluster.ListenAddrs()[0])
	producer := connect(t, kgo.DefaultProduceTopic(ordersTopic))
	consumer := connect(t, kgo.ConsumeTopics("copies"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))

	var workers, stopped []*process
	produced, copied := 0, map[string]bool{}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	// run produces perSecond records and scales the workers each second, until the condition holds.
	run := func(what string, perSecond int, holds func(seconds int, backlog float64) bool) {
		t.Helper()
		for seconds := 0; seconds < 180; seconds++ {
			for range perSecond {
				producer.Produce(t.Context(), kgo.StringRecord(strconv.Itoa(produced)), nil)
				produced++
			}
			<-tick.C
			//lint:ignore SA1012 a nil context makes the poll return at once
			for r := range consumer.PollFetches(nil).RecordsAll() {
				if copied[string(r.Value)] {
					t.Fatalf("record %s was copied twice", r.Value)
				}
				copied[string(r.Value)] = true
			}
			backlog, ok := scrapeBacklog(t, workers)
			t.Logf("%4d/s: %2d workers, backlog %5.0f (complete: %v), outstanding %5d", perSecond, len(workers), backlog, ok, produced-len(copied))
			wanted := max(len(workers), scaler.least)
			if ok {
				if holds(seconds, backlog) {
					return
				}
				wanted = scaler.replicas(wanted, backlog)
			}
			for len(workers) < wanted {
				log := filepath.Join(folder, fmt.Sprint(len(workers)+len(stopped)))
				workers = append(workers, start(t, log, limitedProgram, "-runner=kafka", "-brokers="+brokers()[0], "-app=orders", "-status=127.0.0.1:0"))
			}
			for _, p := range workers[wanted:] {
				p.signal(syscall.SIGTERM)
			}
			workers, stopped = workers[:wanted], append(stopped, workers[wanted:]...)
		}
		t.Fatal("timed out waiting until " + what)
	}
	const low, high = workerCapacity / 2, 4 * workerCapacity
	run("the workers have started", low, func(seconds int, _ float64) bool { return seconds >= 10 })
	if len(workers) != scaler.least {
		t.Errorf("under a low load, there are %d workers", len(workers))
	}
	run("the workers suffice for the high load", high, func(int, float64) bool { return len(workers) > high/workerCapacity })
	peak := 0
	run("the workers catch up under the high load", high, func(int, float64) bool {
		peak = max(peak, produced-len(copied))
		return produced-len(copied) < peak*7/10
	})
	run("the added workers are stopped", low, func(int, float64) bool { return len(workers) == scaler.least })
	run("all records are copied", 0, func(_ int, backlog float64) bool { return backlog == 0 && len(copied) == produced })
	for _, p := range stopped {
		p.mustEndWell(t)
	}
}
