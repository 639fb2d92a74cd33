package wholejobs

import (
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/testing/streamtest"
)

var (
	onKafka = streamtest.DeployOn(kafka.Runner{}, runners.WholeTransactions, runners.MirrorCleanup)
	onFlink = streamtest.DeployOn(distributed.Runner{}, runners.WholeTransactions, runners.MirrorCleanup, runners.CompleteCommits)
)

func TestAnUnmetNeedFailsTheTest(t *testing.T) {
	build := sqlJob(t, "CREATE TABLE clicks (page text)"+topic+"CREATE MATERIALIZED VIEW pages AS SELECT DISTINCT page FROM clicks")
	script := func(job *streamtest.Job) { streamtest.ReplaceSource[string](job, "clicks").Add(`{"page": "a"}`) }

	wantFailure(t, func(t testing.TB) { streamtest.RunJob(t, build, script, streamtest.DeployOn(distributed.Runner{})) },
		"materialized view pages: Flink does not answer queries", `to accept this, pass "queries" to DeployOn`)
	streamtest.RunJob(t, build, script, streamtest.DeployOn(distributed.Runner{}, "queries", runners.CompleteCommits))
	streamtest.RunJob(t, build, script, streamtest.DeployOn(kafka.Runner{}))

	wantFailure(t, func(t testing.TB) { streamtest.RunJob(t, build, script, streamtest.DeployOn(direct.Runner{})) }, "takes no checkpoints")
	streamtest.RunJob(t, build, script, streamtest.DeployOn(direct.Runner{Checkpoints: direct.Checkpoints{Dir: "state"}}))
}

func TestARefusedNeedCannotBeAccepted(t *testing.T) {
	build := sqlJob(t, "CREATE TABLE clicks (page text) WITH (connector = 'http', listen = 'localhost:1');"+
		"CREATE TABLE copies (page text)"+topic+"INSERT INTO copies SELECT * FROM clicks")
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		job.WantError("has no durable storage for an inbox", job.Checkpoint)
	}, streamtest.DeployOn(distributed.Runner{}, runners.Inboxes))
}

func TestClustersRefuseAnEditThatNeedsARebuild(t *testing.T) {
	sums := sqlJob(t, shopTables+"INSERT INTO totals SELECT shop, sum(cents) FROM sales GROUP BY shop")
	largeSums := sqlJob(t, shopTables+"INSERT INTO totals SELECT shop, sum(cents) FROM sales WHERE cents > 2 GROUP BY shop")
	refuseEdit := func(job *streamtest.Job, text string) *streamtest.Sink[string] {
		sales := streamtest.ReplaceSource[string](job, "sales")
		totals := streamtest.ReplaceSink[string](job, "totals")
		sales.Add(`{"id": 1, "shop": "a", "cents": 5}`, `{"id": 2, "shop": "a", "cents": 2}`)
		job.Upgrade(sums)
		job.WantError(text, func() { job.Upgrade(largeSums) })

		// The state is unchanged.
		job.Restart()
		job.Checkpoint()
		totals.Want(t, `{"name":"a","cents":7}`)
		return totals
	}

	streamtest.RunJob(t, sums, func(job *streamtest.Job) {
		totals := refuseEdit(job, "millrace upgrade -dir")
		job.UpgradeOffline(largeSums)
		job.Checkpoint()
		totals.Want(t, `{"name":"a","cents":5}`)
	}, onKafka)

	streamtest.RunJob(t, sums, func(job *streamtest.Job) { refuseEdit(job, "Flink refuses the edit") }, onFlink)

	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, sums, func(job *streamtest.Job) { job.UpgradeOffline(largeSums) }, onFlink)
	}, "UpgradeOffline applies only to a job with DeployOn(kafka.Runner{})")
}

func TestClustersAcceptEditsOfStreams(t *testing.T) {
	const tables = `CREATE TABLE sales (shop text, hour timestamptz, cents bigint, WATERMARK FOR hour AS hour)` + topic +
		`CREATE TABLE totals (shop text, hour timestamptz, cents bigint)` + topic
	version := func(result, size string) func(*model.Pipeline) error {
		return sqlJob(t, tables+"INSERT INTO totals SELECT shop, window_start, "+result+" FROM TUMBLE(sales, hour, interval '"+size+"') GROUP BY shop, window_start")
	}
	for name, option := range map[string]streamtest.Option{"the Kafka runner": onKafka, "Flink": onFlink} {
		streamtest.RunJob(t, version("sum(cents)", "1 hour"), func(job *streamtest.Job) {
			sales := streamtest.ReplaceSource[Total](job, "sales")
			totals := streamtest.ReplaceSink[Total](job, "totals")
			sales.Add(Total{"north", hour(1), 5})
			job.WantError(name+" refuses the edit", func() { job.Upgrade(version("sum(cents)", "2 hours")) })
			job.Upgrade(version("2 * sum(cents)", "1 hour"))
			job.End()
			totals.Want(t, Total{"north", hour(1), 10})
		}, option)
	}
}

func TestOnlyTheStoredRowsShowAChangedFunction(t *testing.T) {
	streamtest.RunJob(t, mirrorWithFee(0), func(job *streamtest.Job) {
		orders := streamtest.ReplaceSource[Order](job, "orders")
		streamtest.ReplaceSource[Order](job, "returns")
		totals := streamtest.ReplaceSink[Total](job, "total_orders")
		streamtest.ReplaceSink[Total](job, "total_returns")
		orders.Add(Order{Shop: "north", Cents: 7})

		job.WantError("does not rebuild state or correct sinks", func() { job.Upgrade(mirrorWithFee(100)) })
		job.UpgradeOffline(mirrorWithFee(100))
		job.Checkpoint()
		totals.Want(t, Total{Shop: "north", Cents: 107})
	}, streamtest.DeployOn(kafka.Runner{}, runners.WholeTransactions, runners.MirrorCleanup))
}

func TestAnExemptionKeepsTheFormerResults(t *testing.T) {
	for _, option := range []streamtest.Option{onKafka, onFlink} {
		streamtest.RunJob(t, mirrorWithFee(0), func(job *streamtest.Job) {
			streamtest.ReplaceSource[Order](job, "returns")
			streamtest.ReplaceSink[Total](job, "total_returns")
			totals := streamtest.ReplaceSink[Total](job, "total_orders")
			streamtest.ReplaceSource[Order](job, "orders").Add(Order{Shop: "north", Cents: 7})

			job.Upgrade(mirrorWithFee(100), "-allow-partial=write orders")
			job.Checkpoint()
			totals.Want(t, Total{Shop: "north", Cents: 7})
		}, option)
	}
}
