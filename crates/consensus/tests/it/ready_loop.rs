//! Three nodes of tikv's `raft` on one thread.

/// Handles one `Ready` of `$node`, and adds what it sends to `$messages`.
macro_rules! handle_ready {
    ($node:ident, $messages:ident) => {{
        let mut ready = $node.ready();
        $node.store().wl().append(ready.entries()).unwrap();
        $messages.extend(ready.take_messages());
        $messages.extend(ready.take_persisted_messages());
        $messages.extend($node.advance(ready).take_messages());
        $node.advance_apply();
    }};
}

/// Creates the nodes, each wrapped by `$wrap`, and elects the first. Returns a function that makes one
/// write. This is a macro because `RawNode` and its wrapper share no trait.
macro_rules! writer {
    ($wrap:expr) => {{
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut nodes = [1, 2, 3].map(|id| {
            let storage = raft::storage::MemStorage::new_with_conf_state(([1, 2, 3], []));
            $wrap(raft::RawNode::new(&raft::Config::new(id), storage, &logger).unwrap())
        });
        nodes[0].campaign().unwrap();
        let mut messages = Vec::<raft::eraftpb::Message>::with_capacity(100);
        let mut run = move |has_proposal: bool| {
            if has_proposal {
                nodes[0].propose(Vec::new(), vec![1]).unwrap();
            }
            while let Some(node) = nodes.iter_mut().find(|node| node.has_ready()) {
                $crate::ready_loop::handle_ready!(node, messages);
                for message in messages.drain(..) {
                    nodes[message.to as usize - 1].step(message).unwrap();
                }
            }
        };
        run(false);
        move || run(true)
    }};
}

pub(crate) use {handle_ready, writer};
