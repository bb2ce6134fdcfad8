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
}

fn read<Q: Numbered>(bytes: &[u8]) -> Result<Q, Refusal> {
    decode("question", bytes)
        .map_err(|error| Refusal::Unknown { words: format!("question {} is unreadable: {}", Q::KIND, error.reason) })
}
