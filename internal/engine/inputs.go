package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// inputs are the channels of a task whose stage begins with an exchange, and the
// watermarks of its ports. All ports share one watermark, unless the Receiver's ports
// are apart: then each has its own.
type inputs struct {
	ports  []*watermarks // the main input first
	port   []int         // by channel: its place in ports
	index  []int         // by channel: its number in that port
	ended  []bool        // by channel
	loaded []bool        // by channel
	loads  []int         // by port: channels that are not loaded
	open   int           // channels that have not ended
}

func newInputs(s *plan.Stage, of int, apart bool) *inputs {
	in := &inputs{open: len(s.Feeds) * of}
	in.ended, in.loaded = make([]bool, in.open), make([]bool, in.open)
	channels := make([]int, 1)
	if apart {
		channels = make([]int, len(s.Head.Inputs))
	}
	for _, f := range s.Feeds {
		port := 0
		if apart {
			port = f.Port
		}
		for range of {
			in.port = append(in.port, port)
			in.index = append(in.index, channels[port])
			channels[port]++
		}
	}
	for _, n := range channels {
		in.ports, in.loads = append(in.ports, newWatermarks(n)), append(in.loads, n)
	}
	return in
}

// advance notes a channel's watermark. It returns the channel's port, and whether the
// port's watermark rose.
func (in *inputs) advance(channel int, t model.Timestamp) (port int, rose bool) {
	port = in.port[channel]
	return port, in.ports[port].advance(in.index[channel], t)
}

// after returns the watermark that the only port would have after m.
func (in *inputs) after(m Message) model.Timestamp {
	w := *in.main()
	w.channel, w.idle = slices.Clone(w.channel), slices.Clone(w.idle)
	w.advance(m.Channel, m.Watermark)
	if m.Idle {
		w.setIdle(m.Channel, true)
	}
	return w.min
}

// setIdle notes whether a channel is idle, and returns what advance does.
func (in *inputs) setIdle(channel int, idle bool) (port int, rose bool) {
	port = in.port[channel]
	return port, in.ports[port].setIdle(in.index[channel], idle)
}

// load notes that a channel is loaded. It returns the channel's port, and whether that is loaded now.
func (in *inputs) load(channel int) (port int, loaded bool) {
	port = in.port[channel]
	if in.loaded[channel] {
		return port, false
	}
	in.loaded[channel] = true
	in.loads[port]--
	return port, in.loads[port] == 0
}

// over reports whether a channel has come to the end of its input. One that was stopped has not.
func (in *inputs) over(channel int) bool {
	return in.ports[in.port[channel]].channel[in.index[channel]] == model.MaxTimestamp
}

// allLoaded reports whether all ports are loaded.
func (in *inputs) allLoaded() bool {
	return !slices.ContainsFunc(in.loads, func(n int) bool { return n > 0 })
}

// end notes that a channel has ended. It keeps its last watermark. So a channel that was
// stopped early still holds the watermark back.
func (in *inputs) end(channel int) {
	if !in.ended[channel] {
		in.ended[channel] = true
		in.open--
	}
}

// main is the watermark of the main input. Side inputs only serve it.
func (in *inputs) main() *watermarks { return in.ports[0] }

// saved is the watermark that a checkpoint has of the task's input. A Receiver whose
// ports are apart saves their watermarks itself.
func (in *inputs) saved() model.Timestamp {
	if len(in.ports) > 1 {
		return model.MinTimestamp
	}
	return in.main().min
}

// restore raises all channels to what saved returned.
func (in *inputs) restore(t model.Timestamp) {
	for _, w := range in.ports {
		w.restore(t)
	}
}
