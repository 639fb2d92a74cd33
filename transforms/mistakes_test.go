package transforms_test

import (
	"context"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func ones(p *model.Pipeline) model.PCollection[int] { return transforms.Create(p, 1) }

func pairs(p *model.Pipeline) keyed { return transforms.Create(p, model.KVOf("a", 1)) }

func words(d *datadriven.TestData) string {
	out := []string{d.Cmd}
	for _, a := range d.CmdArgs {
		out = append(out, a.Key)
	}
	return strings.Join(out, " ")
}

// relativizeLineNumbers replaces line numbers with their offsets from the first line of the build function.
func relativizeLineNumbers(told string, build func(*model.Pipeline)) string {
	file, first := runtime.FuncForPC(reflect.ValueOf(build).Pointer()).FileLine(reflect.ValueOf(build).Pointer())
	file = file[strings.LastIndexByte(file, '/')+1:]
	return userLine.ReplaceAllStringFunc(told, func(site string) string {
		var line int
		if _, err := fmt.Sscanf(site, file+":%d", &line); err != nil {
			return site
		}
		if line == first {
			return "LINE"
		}
		return fmt.Sprintf("LINE%+d", line-first)
	})
}

func TestErrorInACompositeNamesTheCallingLine(t *testing.T) {
	var p model.Pipeline
	clean := func(c model.PCollection[int]) model.PCollection[int] {
		return transforms.Composite("clean", c, func(c model.PCollection[int]) model.PCollection[int] {
			return transforms.Filter(c, nil)
		})
	}
	clean(transforms.Create(&p, 1))
	_, got, _ := strings.Cut(p.Err().Error(), ": ")
	if want := "clean/Filter: the function is nil"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSourceOfAnInvalidPipelineIsNotRead(t *testing.T) {
	var p model.Pipeline
	transforms.Read(&p, faultySource{onSplits: func() { t.Error("the source was asked for its splits") }})
	transforms.Write(annsOrder(&p), faultySink{onOpen: func() { t.Error("the sink was opened") }})
	transforms.Filter(annsOrder(&p), nil)
	if err := direct.Run(context.Background(), &p); err == nil {
		t.Error("the invalid pipeline ran without an error")
	}
}

func TestZeroPCollectionPanics(t *testing.T) {
	var none model.PCollection[int]
	for name, use := range map[string]func(){
		"Map":             func() { transforms.Map(none, func(n int) int { return n }) },
		"Count":           func() { transforms.Count(none) },
		"Flatten":         func() { transforms.Flatten(none) },
		"Flatten, second": func() { transforms.Flatten(transforms.Create(&model.Pipeline{}, 1), none) },
		"Flatten of none": func() { transforms.Map(transforms.Flatten[int](), func(n int) int { return n }) },
		"Collect":         func() { _, _ = direct.Collect(context.Background(), none) },
		"Want":            func() { streamtest.Collect(t, none).Want(t) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				const want = "use of a PCollection that belongs to no pipeline"
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("panic: %s; want %s", got, want)
				}
			}()
			use()
		})
	}
}

func TestFlattenOfNothingThatNobodyUsesIsFine(t *testing.T) {
	var p model.Pipeline
	_ = transforms.Flatten[int]()
	got, err := direct.Collect(context.Background(), transforms.Create(&p, 1))
	if err != nil || !slices.Equal(got, []int{1}) {
		t.Errorf("got %v, %v", got, err)
	}
}
