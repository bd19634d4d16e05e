"""The vectors of the benchmark, in random order. Each set is computed once and kept in a file."""
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

# A NumPy array with one vector in each row.
type Vectors = Any

WORDNET = Path("/usr/share/wordnet")
MODEL = "Xenova/all-MiniLM-L6-v2"
BATCH = 64
SYNTHETIC_DIMENSIONS, CLUSTERS = 64, 1000


def definitions() -> list[str]:
    files = sorted(WORDNET.glob("data.*"))
    if not files:
        sys.exit(f"{WORDNET} has no data: install WordNet (Debian: wordnet-base)")
    glosses = (line.partition(" | ")[2] for file in files for line in file.read_text().splitlines())
    return sorted({gloss.partition('; "')[0].strip() for gloss in glosses if gloss})


def wordnet(count: int) -> Vectors:
    """The shortest definitions of WordNet, embedded in 384 dimensions by the quantized MiniLM."""
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json")).compile()
    texts = sorted((tokenizer.encode(text, padding=None).ids for text in definitions()), key=len)[:count]
    if len(texts) < count:
        sys.exit(f"WordNet has only {len(texts)} definitions")
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model_quantized.onnx"), options)
    sums = []
    for first in range(0, count, BATCH):
        batch = texts[first:first + BATCH]
        tokens = np.array([text + [0] * (len(batch[-1]) - len(text)) for text in batch])
        mask = np.sign(tokens)
        states = model.run(None, {"input_ids": tokens, "attention_mask": mask, "token_type_ids": 0 * mask})[0]
        sums.append((states * mask[:, :, None]).sum(axis=1))
    vectors = np.concatenate(sums)
    return np.random.default_rng(1).permutation(vectors / np.linalg.norm(vectors, axis=1, keepdims=True))


def synthetic(count: int) -> Vectors:
    """As in embeddings, the clusters overlap and differ in size, and the variance falls with the axis."""
    random = np.random.default_rng(1)
    weights = np.arange(1, CLUSTERS + 1) ** -0.5
    centres = random.normal(0, 0.45, (CLUSTERS, SYNTHETIC_DIMENSIONS))
    vectors = random.normal(centres[random.choice(CLUSTERS, count, p=weights / weights.sum())])
    return vectors * np.arange(1, SYNTHETIC_DIMENSIONS + 1) ** -0.5


def cached(generate: Callable[[int], Vectors], count: int, directory: Path) -> Vectors:
    file = directory / f"{generate.__name__}-{count}.npy"
    if not file.exists():
        directory.mkdir(parents=True, exist_ok=True)
        partial = file.with_suffix(".partial.npy")
        np.save(partial, generate(count).astype(np.float32))
        partial.rename(file)
    return np.load(file)
