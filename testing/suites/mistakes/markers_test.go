package mistakes_test

import (
	"time"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var (
	markedDay      = folders.By[string]{{Time: time.DateOnly, Marker: "_OK"}}
	minuteSessions = model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Minute}}
)

var markerCases = []mistake{
	{"two Markers", writeBy(folders.By[string]{markedDay[0], markedDay[0]}, itself)},
	{"a visible Marker", writeBy(folders.By[string]{{Time: time.DateOnly, Marker: "OK"}}, itself)},
	{"a Marker on the hour of any day", writeBy(folders.By[string]{{Time: "15", Marker: "_OK"}}, itself)},
	{"a Marker below another zone", writeBy(folders.By[string]{{Time: "2006", Zone: time.FixedZone("CET", 3600)}, markedDay[0]}, itself)},
	{"a Marker with sessions", func(p *model.Pipeline) {
		textio.WriteBy(transforms.Window(transforms.Create(p, "a"), minuteSessions), "out", markedDay, itself, textio.WriteOptions{})
	}},
	{"a Marker with a table", func(p *model.Pipeline) {
		textio.WriteBy(transforms.Keys(transforms.Table(transforms.Create(p, model.KVOf("a", 1)))), "out", markedDay, itself, textio.WriteOptions{})
	}},
	{"one Marker of two sinks", func(p *model.Pipeline) {
		textio.WriteBy(transforms.Create(p, "a"), "a", markedDay, itself, textio.WriteOptions{})
		textio.WriteBy(transforms.Create(p, "a"), "b", markedDay, itself, textio.WriteOptions{})
	}},
	{"SinkBy with a Marker", func(p *model.Pipeline) {
		transforms.Write(transforms.Create(p, "a"), textio.SinkBy("out", markedDay, itself, textio.WriteOptions{}))
	}},
}

var readAllCases = []mistake{
	{"two FailedFiles", func(p *model.Pipeline) {
		var one, other files.FailedFiles
		textio.ReadAll(transforms.Create(p, "a"), textio.Options{}, one.To(), other.To())
	}},
	{"FailedFiles shared by two transforms", func(p *model.Pipeline) {
		var failed files.FailedFiles
		textio.ReadAll(transforms.Create(p, "a"), textio.Options{}, failed.To())
		textio.ReadAll(transforms.Create(p, "b"), textio.Options{}, failed.To())
	}},
	{"Follow", func(p *model.Pipeline) {
		textio.ReadAll(transforms.Create(p, "a"), textio.Options{Follow: &files.Follow{}})
	}},
	{"OutOfOrderness", func(p *model.Pipeline) {
		textio.ReadAll(transforms.Create(p, "a"), textio.Options{OutOfOrderness: time.Minute, EventTime: func(string) model.Timestamp { return 0 }})
	}},
	{"windowed names", func(p *model.Pipeline) {
		textio.ReadAll(transforms.Window(transforms.Create(p, "a"), minuteSessions), textio.Options{})
	}},
}
