//! The list of numbered questions, and the code that answers each one. See `docs/formats/questions.md`.
use super::service::NodeService;
use crate::context::ask::Numbered;
use crate::error::wire_text::Refusal;
use crate::meta::{decode, encode};

/// Makes the dispatch and the fuzz target from one list. Two questions with one number do not compile.
macro_rules! questions {
    ($($question:ty => |$node:ident, $asked:pat_param| $reply:expr;)+) => {
        /// Answers an encoded question.
        #[deny(unreachable_patterns)]
        pub(super) async fn answer(node: &NodeService, kind: u32, bytes: &[u8]) -> Result<Vec<u8>, Refusal> {
            // The asker has checked the level. This node's metadata may be behind.
            match kind {
                $(<$question as Numbered>::KIND => {
                    let ($node, $asked) = (node, read::<$question>(bytes)?);
                    let reply: <$question as Numbered>::Reply = $reply;
                    Ok(encode(&reply))
                })+
                _ => Err(Refusal::Unknown { words: format!("its release does not know question {kind}; upgrade it") }),
            }
        }

        /// Decodes bytes as each question and each reply.
        pub(crate) fn fuzz(bytes: &[u8]) {
            $(drop((read::<$question>(bytes), decode::<<$question as Numbered>::Reply>("reply", bytes)));)+
        }
    };
}

// Each line gives the reply from `node.context` and `node.services`. It may await, and return a `Refusal` with `?`.
questions! {
    super::blocks::GiveUp => |node, question| question.answer(&node.context).await?;
    super::jobs::ListJobs => |node, question| question.answer(&node.services.jobs);
    super::pools::ListPools => |node, question| question.answer(&node.context, &node.services).await;
    super::weights::WeighMetrics => |node, question| question.answer(&node.context).await;
    crate::deletion::lease::DeletionChanges => |node, question| question.answer(&node.context).await;
    crate::deletion::tenants::FollowTenant => |node, question| question.answer(&node.context).await;
    crate::forward::Gather => |node, question| question.answer(&node.services.forwarder).await?;
}

fn read<Q: Numbered>(bytes: &[u8]) -> Result<Q, Refusal> {
    decode("question", bytes)
        .map_err(|error| Refusal::Unknown { words: format!("question {} is unreadable: {}", Q::KIND, error.reason) })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use prost::Message;

    use super::*;
    use crate::cluster::blocks::{GiveUp, LostBlock};
    use crate::cluster::services::Services;
    use crate::rpc::proto::{AskReply, AskRequest};

    const GIVE_UP: &[u8] = b"\x01\x07\x01\x01a\x01";

    /// The request is the example of `docs/formats/questions.md`.
    #[test]
    fn a_question_and_its_reply_are_fixed() {
        let question = encode(&GiveUp { shard: 7, files: vec!["a".into()], is_confirmed: true });
        let request = AskRequest { to: None, kind: GiveUp::KIND, question: question.into() };
        assert_eq!(request.encode_to_vec(), [&b"\x10\x01\x1a\x06"[..], GIVE_UP].concat());
        let block = LostBlock {
            shard: 7,
            file: "a".into(),
            signal: "logs".into(),
            facts: 3,
            times_ms: (1, 2),
            tenants: vec!["t".into()],
            is_hopeless: true,
            is_given_up: false,
        };
        let reply = AskReply { reply: encode(&vec![block]).into() };
        assert_eq!(reply.encode_to_vec(), b"\x0a\x12\x01\x01\x07\x01a\x04logs\x03\x02\x04\x01\x01t\x01\x00");
    }

    #[tokio::test]
    async fn only_a_whole_question_of_a_known_kind_reaches_its_code() {
        let dir = tempfile::tempdir().unwrap();
        let config = crate::cluster::tests::config(dir.path(), &[]);
        let context = Arc::new(crate::cluster::boot::prepare(config).unwrap().0);
        let node = NodeService { services: Arc::new(Services::new(&context)), context };
        let longer = [GIVE_UP, GIVE_UP].concat();
        for (kind, bytes, words) in [
            (1, GIVE_UP, "shard 7 is not here"),
            (0, GIVE_UP, "its release does not know question 0"),
            (1, &GIVE_UP[..4], "question 1 is unreadable"),
            (1, &longer[..], "question 1 is unreadable: 6 bytes too many"),
        ] {
            let refusal = answer(&node, kind, bytes).await.unwrap_err().words();
            assert!(refusal.starts_with(words), "{refusal}");
        }
    }
}
