#!/bin/bash
# Backs up the collections in the file `collections`, one line and one task for each:
#   sbatch --array=1-$(wc -l < collections)%4 backup.sbatch
# `%4` limits the load of the server. A task that reaches its time limit or loses the server continues in the queue,
# three times at most. Slurm itself requeues a task that is preempted.
#SBATCH --job-name=weaviate-backup
#SBATCH --cpus-per-task=2
#SBATCH --mem=512M
#SBATCH --time=04:00:00
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --output=backup-%A_%a.log
#SBATCH --signal=B:USR1@60

# All nodes must see this folder.
folder=${BACKUP_FOLDER:-$SLURM_SUBMIT_DIR}
collection=$(sed -n "${SLURM_ARRAY_TASK_ID}p" "$folder/collections")
signal=
# USR1 announces the time limit, to this script alone. TERM comes from scancel or a preemption, to all processes.
trap 'signal=limit; kill -TERM "$backup"' USR1
trap 'signal=cancel' TERM
# WEAVIATE_URL and WEAVIATE_API_KEY come from the environment of sbatch.
elysiactl col backup "$collection" -o "$folder/backups" --state-dir "$folder/state/$collection" \
  --format jsonl --activate-tenants --resume --verify &
backup=$!
wait "$backup"
code=$?
# A signal ends `wait` before the backup has written its checkpoint.
if [ -n "$signal" ]; then
  wait "$backup"
  code=$?
fi
if [[ $signal != cancel && $code == [45] && ${SLURM_RESTART_COUNT:-0} -lt 3 ]]; then
  scontrol requeue "${SLURM_ARRAY_JOB_ID}_$SLURM_ARRAY_TASK_ID"
fi
exit "$code"
