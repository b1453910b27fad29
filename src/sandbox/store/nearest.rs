//! Vector searches. The answers are exact among the objects that are indexed and reached.

use std::sync::Arc;

use uuid::Uuid;

use crate::sandbox::store::class::{Class, Objects};
use crate::sandbox::store::object::Object;

/// For a multi-vector with the cosine distance, the server normalises the rows of the query and not the stored ones.
const DOT_OF_UNIT_QUERY: &str = "dot of a unit query";

/// HFresh does not tell distances apart that differ by less.
const RESOLUTION: f64 = 0.001;

/// What a search is near to.
pub(in crate::sandbox) struct NearVector {
    /// Empty for the vector without a name.
    pub(in crate::sandbox) target: String,
    /// One for a single vector.
    pub(in crate::sandbox) rows: Vec<Vec<f32>>,
}

impl NearVector {
    /// The objects that a node finds among the ids of a filter, the nearest first.
    pub(in crate::sandbox) fn rank<'o>(
        &self,
        class: &Class,
        objects: &'o Objects,
        allowed: Option<&[Uuid]>,
        node: usize,
    ) -> Vec<(Uuid, &'o Arc<Object>)> {
        let index = self.index(class);
        let multi = &index["vectorIndexConfig"]["multivector"];
        // With a filter, these indexes read the stored vectors.
        let is_blind = allowed.is_some()
            && (index["vectorIndexType"] == "hfresh"
                || (multi["enabled"] == true && multi["muvera"]["enabled"] != true));
        let candidates: Vec<_> = match allowed {
            Some(ids) => ids
                .iter()
                .filter_map(|id| objects.get_key_value(id))
                .collect(),
            None => objects.iter().collect(),
        };
        let indexed = candidates
            .into_iter()
            .filter(|(_, it)| is_blind || !it.holes.hide_from(node))
            .filter(|(_, it)| allowed.is_some() || !it.holes.is_cut_off);
        let measure = self.measure(class);
        let mut measured: Vec<_> = indexed
            .filter_map(|(id, it)| Some((measure(it)?, (*id, it))))
            .collect();
        measured.sort_by(|(one, _), (two, _)| one.total_cmp(two));
        if allowed.is_none() && measured.iter().any(|(_, (_, it))| it.holes.is_on_island) {
            let (_, (_, nearest)) = measured[0];
            let ends_on_island = nearest.holes.is_on_island || nearest.holes.leads_to_island;
            measured.retain(|(_, (_, it))| {
                it.holes.is_in_trap || it.holes.is_on_island == ends_on_island
            });
        }
        if index["vectorIndexType"] == "hfresh" && allowed.is_none() {
            // It chooses this many candidates by their quantized vectors, in which near-duplicates are equal.
            let candidates = index["vectorIndexConfig"]["rq"]["rescoreLimit"].as_u64();
            measured.sort_by_key(|(distance, (id, _))| ((distance / RESOLUTION) as i64, *id));
            measured.truncate(candidates.map_or(usize::MAX, |it| it as usize));
            measured.sort_by(|(one, _), (two, _)| one.total_cmp(two));
        }
        measured.into_iter().map(|(_, found)| found).collect()
    }

    fn index<'c>(&self, class: &'c Class) -> &'c serde_json::Value {
        match self.target.as_str() {
            "" => &class.definition,
            name => &class.definition["vectorConfig"][name],
        }
    }

    /// The function for the distance of an object that has this vector.
    pub(in crate::sandbox) fn measure(&self, class: &Class) -> impl Fn(&Object) -> Option<f64> {
        let settings = &self.index(class)["vectorIndexConfig"];
        let multi = &settings["multivector"];
        let metric = match settings["distance"].as_str().unwrap_or("cosine") {
            metric if multi["enabled"] != true => metric,
            "cosine" if multi["muvera"]["enabled"] != true => DOT_OF_UNIT_QUERY,
            _ => "dot",
        };
        move |object: &Object| {
            let rows = self.rows_of(object)?;
            let best = |query: &Vec<f32>| {
                let all = rows.iter().map(|row| distance(metric, query, row));
                all.fold(f64::MAX, f64::min)
            };
            Some(self.rows.iter().map(best).sum::<f64>())
        }
    }

    fn rows_of<'o>(&self, object: &'o Object) -> Option<Vec<&'o [f32]>> {
        if self.target.is_empty() {
            return object.vector.as_deref().map(|row| vec![row]);
        }
        let mut named = object.vectors.iter();
        let (_, vector) = named.find(|(name, _)| **name == *self.target)?;
        Some(vector.rows())
    }
}

fn distance(metric: &str, one: &[f32], two: &[f32]) -> f64 {
    let mut dot = 0.0;
    let mut norms = (0.0, 0.0);
    let mut sum = 0.0;
    for (one, two) in one.iter().zip(two) {
        let one = f64::from(*one);
        let two = f64::from(*two);
        dot += one * two;
        norms = (norms.0 + one * one, norms.1 + two * two);
        sum += match metric {
            "l2-squared" => (one - two) * (one - two),
            "manhattan" => (one - two).abs(),
            _ => f64::from(u8::from(one != two)),
        };
    }
    match metric {
        "cosine" => 1.0 - dot / f64::sqrt(norms.0 * norms.1).max(f64::MIN_POSITIVE),
        "dot" => -dot,
        DOT_OF_UNIT_QUERY => -dot / norms.0.sqrt().max(f64::MIN_POSITIVE),
        _ => sum,
    }
}
