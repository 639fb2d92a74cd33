package triggers_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// printPanes prints the panes of a stream that has an element every ten seconds of processing time.
func printPanes(trigger model.Trigger) {
	var p model.Pipeline
	stream := streamtest.NewStream[string](&p)
	for range 7 {
		stream.Add(0, "click").Elapse(10 * time.Second)
	}
	clicks := transforms.Window(stream.End(), model.WindowingStrategy{Windows: windowing.Global{}, Trigger: trigger, Panes: model.Discarding})
	transforms.ForEach(transforms.Count(clicks), func(pane model.KV[string, int64]) { fmt.Println(pane.Value, "clicks") })
	if err := direct.Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
}

// A pane has at least two elements, and its first has waited for 25 seconds. The end of the input emits the rest.
func ExampleAfterAll() {
	printPanes(triggers.Repeatedly{Trigger: triggers.AfterAll{
		triggers.AfterCount{N: 2},
		triggers.AfterProcessingTime{Delay: 25 * time.Second},
	}})
	// Output:
	// 3 clicks
	// 3 clicks
	// 1 clicks
}

// A pane is emitted at two elements, or earlier if its first has waited for 25 seconds.
func ExampleAfterAny() {
	printPanes(triggers.Repeatedly{Trigger: triggers.AfterAny{
		triggers.AfterCount{N: 2},
		triggers.AfterProcessingTime{Delay: 25 * time.Second},
	}})
	// Output:
	// 2 clicks
	// 2 clicks
	// 2 clicks
	// 1 clicks
}

// The first element is emitted at once, and the later ones in panes of three.
func ExampleAfterEach() {
	printPanes(triggers.AfterEach{
		triggers.AfterCount{N: 1},
		triggers.Repeatedly{Trigger: triggers.AfterCount{N: 3}},
	})
	// Output:
	// 1 clicks
	// 3 clicks
	// 3 clicks
}
