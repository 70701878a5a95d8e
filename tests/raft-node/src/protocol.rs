//! The messages of clients and peers. Each is one line of JSON on a TCP connection. The response to
//! a request is `{"Ok": VALUE}` or `{"Err": "REASON"}`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use raft::eraftpb::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::collections::BTreeSet;
use std::io;

/// The command in a log entry.
#[derive(Debug, Deserialize, Serialize)]
pub struct Put {
    pub key: String,
    pub value: String,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    // From clients.
    Put(Put),
    Get(String),
    // From administrators.
    Status,
    AddLearner(u64),
    /// Replaces the voters. A new voter must be a learner, and a former voter leaves the cluster.
    SetVoters(BTreeSet<u64>),
    TransferLeader(u64),
    TakeSnapshot,
    Deadlock,
    // From peers.
    /// Has no response. The peer's answer is a message on its own connection.
    Raft(Box<Packed<Message>>),
    InstallSnapshot(Box<Packed<Message>>),
}

#[derive(Debug, Serialize)]
pub struct Status {
    pub leader: Option<u64>,
    pub voters: BTreeSet<u64>,
    pub learners: BTreeSet<u64>,
    pub applied: Option<u64>,
    pub purged: Option<u64>,
}

pub fn to_line(message: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    Ok(line)
}

/// A protobuf message in JSON. It has a checksum, because a faulty link can join parts of two lines.
#[derive(Clone, Debug, Default)]
pub struct Packed<M>(pub M);

impl<M: protobuf::Message> Serialize for Packed<M> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let bytes = self.0.write_to_bytes().map_err(ser::Error::custom)?;
        (crc32fast::hash(&bytes), STANDARD.encode(&bytes)).serialize(serializer)
    }
}

impl<'de, M: protobuf::Message> Deserialize<'de> for Packed<M> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (checksum, text) = <(u32, String)>::deserialize(deserializer)?;
        let bytes = STANDARD.decode(text).map_err(de::Error::custom)?;
        if crc32fast::hash(&bytes) != checksum {
            return Err(de::Error::custom("the checksum is wrong"));
        }
        M::parse_from_bytes(&bytes).map(Packed).map_err(de::Error::custom)
    }
}
