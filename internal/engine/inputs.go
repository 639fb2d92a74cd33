package engine

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// inputChannels tracks the input channels and watermarks of a task whose stage begins with an exchange. A channel
// connects one upstream task to one input (port) of the transform. All ports share one watermark unless the Receiver
// requests one per port.
type inputChannels struct {
	ports           []*watermarkTracker // the main input first
	portByChannel   []int               // per channel: index into ports
	indexInPort     []int               // per channel: index within its port
	ended           []bool              // by channel
	initialLoadDone []bool              // by channel
	loadingChannels []int               // per port: number of channels still in their initial load
	openChannels    int                 // number of channels that have not ended
}

func newInputChannels(s *plan.Stage, parallelism int, perPortWatermarks bool) *inputChannels {
	in := &inputChannels{openChannels: len(s.Feeds) * parallelism}
	in.ended, in.initialLoadDone = make([]bool, in.openChannels), make([]bool, in.openChannels)
	channels := make([]int, 1)
	if perPortWatermarks {
		channels = make([]int, len(s.Head.Inputs))
	}
	for _, f := range s.Feeds {
		port := 0
		if perPortWatermarks {
			port = f.Port
		}
		for range parallelism {
			in.portByChannel = append(in.portByChannel, port)
			in.indexInPort = append(in.indexInPort, channels[port])
			channels[port]++
		}
	}
	for _, n := range channels {
		in.ports, in.loadingChannels = append(in.ports, newWatermarkTracker(n)), append(in.loadingChannels, n)
	}
	return in
}

// advance records a channel's watermark. It returns the channel's port and whether that port's watermark advanced.
func (in *inputChannels) advance(channel int, t model.Timestamp) (port int, advanced bool) {
	port = in.portByChannel[channel]
	return port, in.ports[port].advance(in.indexInPort[channel], t)
}

// watermarkAfter returns the input watermark that the task would have after message m. The task must have a single
// input watermark.
func (in *inputChannels) watermarkAfter(m Message) model.Timestamp {
	w := *in.mainWatermarks()
	w.channelWatermarks, w.idle = slices.Clone(w.channelWatermarks), slices.Clone(w.idle)
	w.idleLimits = slices.Clone(w.idleLimits)
	w.advance(m.Channel, m.Watermark)
	if m.Idle {
		w.setIdle(m.Channel, m.IdleUntil)
	}
	return w.min
}

// setIdle records that a channel is idle up to a limit. Its results are those of advance.
func (in *inputChannels) setIdle(channel int, limit model.Timestamp) (port int, advanced bool) {
	port = in.portByChannel[channel]
	return port, in.ports[port].setIdle(in.indexInPort[channel], limit)
}

// setActive records that a channel is not idle. Its results are those of advance.
func (in *inputChannels) setActive(channel int) (port int, advanced bool) {
	port = in.portByChannel[channel]
	return port, in.ports[port].setActive(in.indexInPort[channel])
}

// markLoaded records that a channel has delivered all data that its sources contained when the job started. It returns
// the channel's input port, and whether this was the last channel of that port to do so.
func (in *inputChannels) markLoaded(channel int) (port int, loaded bool) {
	port = in.portByChannel[channel]
	if in.initialLoadDone[channel] {
		return port, false
	}
	in.initialLoadDone[channel] = true
	in.loadingChannels[port]--
	return port, in.loadingChannels[port] == 0
}

// restartLoad undoes markLoaded for the channels that may deliver more data.
func (in *inputChannels) restartLoad() {
	for channel, done := range in.initialLoadDone {
		if done && !in.isExhausted(channel) {
			in.initialLoadDone[channel] = false
			in.loadingChannels[in.portByChannel[channel]]++
		}
	}
}

// isExhausted reports whether a channel reached the end of its input, as opposed to being stopped.
func (in *inputChannels) isExhausted(channel int) bool {
	return in.ports[in.portByChannel[channel]].channelWatermarks[in.indexInPort[channel]] == model.MaxTimestamp
}

// allLoaded reports whether all ports have finished their initial load.
func (in *inputChannels) allLoaded() bool {
	return !slices.ContainsFunc(in.loadingChannels, func(n int) bool { return n > 0 })
}

// markEnded records that a channel has ended. The channel keeps its last watermark, so one that was stopped early still
// holds back the task's watermark.
func (in *inputChannels) markEnded(channel int) {
	if !in.ended[channel] {
		in.ended[channel] = true
		in.openChannels--
	}
}

// mainWatermarks returns the watermarks of the main input, as opposed to side inputs.
func (in *inputChannels) mainWatermarks() *watermarkTracker { return in.ports[0] }

// checkpointWatermark returns the input watermark to store in a checkpoint. A Receiver with per-port watermarks saves them itself.
func (in *inputChannels) checkpointWatermark() model.Timestamp {
	if len(in.ports) > 1 {
		return model.MinTimestamp
	}
	return in.mainWatermarks().min
}

// restore sets the channels of the main input to the watermark of a checkpoint.
func (in *inputChannels) restore(t model.Timestamp) { in.mainWatermarks().restore(t) }
