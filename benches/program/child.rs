//! The work of a child process, which makes one measurement.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use elysiactl::api::{ClearMethod, Codec, Format};
use elysiactl::testing::weaviate::GrpcMethod;

use crate::measure::{report, report_with};
use crate::{Failure, JSON_LINES, Server, ceiling, minimal, ours, references, set, wire};

/// One measurement, in a process of its own.
pub async fn one(words: &[String]) -> Result<(), Failure> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let [url, grpc, work, collection, rest @ ..] = &words[..] else {
        return Err("too few words".into());
    };
    let server = Server {
        url: (*url).to_owned(),
        grpc: (*grpc).to_owned(),
    };
    let connection = server.connection();
    let folder = tempfile::tempdir()?;
    match (*work, rest) {
        ("discard", [lanes, limit]) => {
            let client = server.client().await?;
            let lanes = lanes.parse()?;
            let limit = limit.parse()?;
            report(ceiling::discard(client, collection, lanes, limit, false)).await;
        }
        ("minimal", [job, objects, tenants, index]) => {
            let shape = minimal::Shape::new(collection, objects.parse()?, tenants.parse()?, index)?;
            shape.measure(&server, job).await?;
        }
        ("list", []) => {
            let client = server.client().await?;
            report(ceiling::discard(client, collection, 1, 10_000, true)).await;
        }
        ("load" | "load-clusters", [objects, dimensions]) => {
            let objects = objects.parse()?;
            let mut data = set(collection, objects, dimensions.parse()?);
            data.is_clustered = *work == "load-clusters";
            let messages: Vec<_> = data.batches(1_000).collect();
            let client = server.client().await?;
            report(async move {
                ceiling::send(client, GrpcMethod::BatchObjects, messages.into_iter(), 4).await?;
                Ok::<u64, elysiactl::error::Error>(objects)
            })
            .await;
        }
        ("delete", []) => {
            let client = server.client().await?;
            let ids = ceiling::ids(&client, collection).await?;
            let objects = ids.len() as u64;
            let messages: Vec<_> = ids
                .chunks(1_000)
                .map(|ids| wire::delete(collection, ids))
                .collect();
            report(async move {
                ceiling::send(client, GrpcMethod::BatchDelete, messages.into_iter(), 2).await?;
                Ok::<u64, elysiactl::error::Error>(objects)
            })
            .await;
        }
        ("verify", []) => {
            let verdict = async { elysiactl::testing::archive::verify(Path::new(collection)) };
            report(async { verdict.await.map(|it| it.object_count) }).await;
        }
        ("backup", [format, workers, how]) => {
            let session = ours::session(folder.path(), workers.parse().ok(), *how != "none")?;
            let (format, codec) = format.split_once('/').ok_or("no compression")?;
            let format = (Format::parse(format)?, Codec::parse(codec)?);
            let output = folder.path().join("out");
            let verify = *how == "verified";
            let work = ours::backup(
                &session,
                &connection,
                collection,
                &output,
                format,
                None,
                verify,
            );
            report_with(work, Some(&output)).await;
        }
        ("select", [filter, objects]) => {
            let session = ours::session(folder.path(), None, true)?;
            let objects = objects.parse()?;
            let output = folder.path().join("out");
            let work = ours::backup(
                &session,
                &connection,
                collection,
                &output,
                JSON_LINES,
                Some(filter),
                false,
            );
            // The rate counts the objects that are read.
            report_with(async { work.await.map(|_| objects) }, Some(&output)).await;
        }
        ("copy", [source, url, grpc, patch @ ..]) => {
            let patch = patch
                .first()
                .map(|it| serde_json::from_str(it))
                .transpose()?;
            let from = Server {
                url: (*url).to_owned(),
                grpc: (*grpc).to_owned(),
            };
            let session = ours::session(folder.path(), None, true)?;
            report(ours::copy(
                &session,
                &from.connection(),
                source,
                &connection,
                collection,
                patch,
            ))
            .await;
        }
        ("restore", [archive]) => {
            let session = ours::session(folder.path(), None, true)?;
            report(ours::restore(
                &session,
                &connection,
                Path::new(archive),
                false,
                collection,
            ))
            .await;
        }
        ("append" | "replace", [objects]) => {
            let bare = references::Bare::at(&server);
            report(bare.refer(work, collection, objects.parse()?)).await;
        }
        ("refer", [archive, objects, merge]) => {
            let heard = Arc::new(references::SecondPass {
                objects: objects.parse()?,
                began: OnceLock::new(),
            });
            let mut session = ours::session(folder.path(), None, true)?;
            session.reporter = heard.clone();
            let archive = Path::new(archive);
            let merge = *merge == "merge";
            let objects = ours::restore(&session, &connection, archive, merge, collection).await?;
            let began = heard.began.get().ok_or("no second pass was seen")?;
            began.report(objects);
        }
        ("clear", [method, objects]) => {
            let session = ours::session(folder.path(), None, true)?;
            let method = ClearMethod::parse(method)?;
            let objects = objects.parse()?;
            report(ours::clear(
                &session,
                &connection,
                collection,
                method,
                objects,
            ))
            .await;
        }
        _ => return Err(format!("unknown work `{work}`").into()),
    }
    Ok(())
}
